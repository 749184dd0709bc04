/** A mock of the provider that moves money and sends mails. */
import { z } from "zod";
import type { Payment } from "../../marketplace/model.ts";

const PaymentBody = z.object({
  kind: z.enum(["charge", "refund", "payout"]),
  id: z.string(),
  who: z.string(),
  cents: z.int(),
});
const MailBody = z.object({ id: z.string(), to: z.string(), text: z.string() });

/** Ignores an exact repetition of a request. Declines the customer "broke", and fails after each tenth payment. */
export class MockProvider implements AsyncDisposable {
  readonly payments: Payment[] = [];
  /** The address and the text of each mail. */
  readonly mails: string[] = [];
  /** The number of accepted requests for payments, including repetitions. */
  requests = 0;
  readonly #seen = new Set<string>();
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => this.#answer(request),
  );
  #gate: PromiseWithResolvers<void> | null = null;

  get url(): string {
    return `http://127.0.0.1:${this.#server.addr.port}`;
  }

  /** Carries requests out, but holds their answers back until the result is disposed. */
  hold(): Disposable {
    const gate = this.#gate = Promise.withResolvers<void>();
    return { [Symbol.dispose]: () => gate.resolve() };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }

  async #answer(request: Request): Promise<Response> {
    const status = this.#carryOut(request.url, await request.text());
    await this.#gate?.promise;
    return new Response(null, { status });
  }

  #carryOut(url: string, body: string): number {
    const isNew = !this.#seen.has(body);
    this.#seen.add(body);
    if (url.endsWith("/mails")) {
      const { to, text } = MailBody.parse(JSON.parse(body));
      if (isNew) this.mails.push(`${to}: ${text}`);
      return 200;
    }
    const payment = PaymentBody.parse(JSON.parse(body));
    if (payment.who === "broke") return 402;
    this.requests++;
    return isNew && this.payments.push(payment) % 10 === 0 ? 500 : 200;
  }
}
