/**
 * The parts of the DOM that the dashboard uses. Published packages cannot refer to the
 * library `dom` of TypeScript, which would change the global types of the application.
 */

/** An element of the page. */
export interface PageElement {
  className: string;
  textContent: string | null;
  title: string;
  hidden: boolean;
  href?: string;
  value?: string;
  onsubmit?: ((event: { preventDefault(): void }) => void) | null;
  onclick?: (() => void) | null;
  readonly clientWidth: number;
  readonly style: { height: string; left?: string; width?: string };
  append(...nodes: (PageElement | string)[]): void;
  replaceChildren(...nodes: (PageElement | string)[]): void;
  setAttribute(name: string, value: string): void;
}

/** The element in which the links are drawn. */
export interface PageCanvas extends PageElement {
  width: number;
  height: number;
  onmousemove: ((event: PagePointer) => void) | null;
  getContext(type: "2d"): PageDrawing | null;
}

/** A movement of the pointer. */
export interface PagePointer {
  readonly offsetX: number;
  readonly offsetY: number;
}

/** Draws on a canvas. */
export interface PageDrawing {
  fillStyle: string;
  strokeStyle: string;
  font: string;
  textAlign: string;
  textBaseline: string;
  scale(x: number, y: number): void;
  clearRect(x: number, y: number, width: number, height: number): void;
  fillRect(x: number, y: number, width: number, height: number): void;
  strokeRect(x: number, y: number, width: number, height: number): void;
  fillText(text: string, x: number, y: number, maxWidth?: number): void;
}

/** The document of the page. */
export interface PageDocument {
  title: string;
  readonly hidden: boolean;
  readonly documentElement: object;
  createElement(name: string): PageElement;
  getElementById(id: string): PageElement | null;
}
