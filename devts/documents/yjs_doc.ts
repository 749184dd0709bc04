/** The types of `yjs` need those of the DOM, which a server may not have. So no public type imports them. */

/** The common methods of a `Y.Doc`. For all of them, name its type: `read<Y.Doc>(name)`. */
export interface YjsDoc {
  /** Returns a shared text. */
  getText(name?: string): {
    readonly length: number;
    insert(index: number, text: string): void;
    delete(index: number, length: number): void;
    toString(): string;
  };
  /** Returns a shared map. */
  getMap(name?: string): {
    get(key: string): unknown;
    set(key: string, value: unknown): unknown;
    delete(key: string): void;
    toJSON(): Record<string, unknown>;
  };
  /** Returns a shared array. */
  getArray(name?: string): {
    readonly length: number;
    push(values: unknown[]): void;
    delete(index: number, length?: number): void;
    toJSON(): unknown[];
  };
  /** Returns shared XML, such as the content of a Tiptap editor. */
  getXmlFragment(name?: string): { toString(): string };
}
