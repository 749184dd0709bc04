/** Accounts with a balance and a history. A method that throws changes nothing. */
import { define, DefinedLogObject } from "@devts/devts/define";

/** A line in the history of an account. Money that leaves it is negative. */
export interface Entry {
  readonly cents: number;
  readonly note: string;
}

export class Account extends DefinedLogObject<Entry> {
  balance(): number {
    return this.store.get<number>("balance") ?? 0;
  }

  /** Pays money in or out. The balance, the history and the event commit together. */
  book(cents: number, note: string): void {
    const balance = this.balance() + cents;
    if (!Number.isSafeInteger(cents)) throw new RangeError("not whole cents");
    if (balance < 0) throw new RangeError("not enough money");
    this.store.set("balance", balance);
    this.log.append({ cents, note });
    this.publish(events, { cents, note }, { key: this.key });
  }

  transfer(to: string, cents: number, note: string): void {
    if (cents <= 0) throw new RangeError("not a positive amount");
    this.book(-cents, note);
    this.publish(accounts.at(to)).book(cents, note); // a durable call
  }

  /** Deletes the history and the totals. The topic drops its events after `maxAge`. */
  erase(): void {
    if (this.balance() > 0) throw new RangeError("the account has money");
    this.store.clear();
    this.publish(events, "erased", { key: this.key });
  }
}

export const accounts = define.objects("accounts", Account);

export const events = define.topic<Entry | "erased">("events", {
  maxAge: 7 * 86_400_000,
});
