/** One connection, for a transaction. */
export interface Session {
  /** Resolves to the rows. */
  query(text: string, values: string[]): Promise<readonly unknown[]>;
  /** Closes the connection, which ends its transaction. Never rejects. */
  end(): Promise<void>;
}
