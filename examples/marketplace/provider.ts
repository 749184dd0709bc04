/** The external service that moves money and sends mails. */
import { Declined, type Payment } from "./model.ts";

/** A handler can run again after a crash, so both methods must be idempotent. */
export interface Provider {
  /** @throws {Declined} If the provider refuses the payment. */
  pay(payment: Payment, signal: AbortSignal): Promise<void>;
  /** Sends one mail for each `id`. */
  mail(
    mail: { id: string; to: string; text: string },
    signal: AbortSignal,
  ): Promise<void>;
}

/** Returns a client of the provider at a URL. Without a URL, it only prints its requests. */
export function providerAt(url: string | undefined): Provider {
  async function post(
    path: string,
    data: object,
    signal: AbortSignal,
  ): Promise<void> {
    const body = JSON.stringify(data);
    if (!url) return console.log(path, body);
    const response = await fetch(url + path, { method: "POST", body, signal });
    const text = await response.text();
    if (response.status === 402) throw new Declined(text);
    if (!response.ok) throw new Error(`HTTP ${response.status}: ${text}`);
  }
  return {
    pay: (payment, signal) => post("/payments", payment, signal),
    mail: (mail, signal) => post("/mails", mail, signal),
  };
}
