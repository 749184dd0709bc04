/** Carries the questions of owners to replicas on other hosts, and the answers back. */
import { type Reader, SharedBuffer } from "../../wire/bytes.ts";
import {
  ALARMS,
  COMPARED,
  CONFIRM,
  CONFIRM_ALL,
  FORGET,
  HEAD,
  LIST,
  readAnswer,
  readChanges,
  readQuestion,
  type ReplicaQuestion,
  ROWS,
  SEAL,
  SET_COMPARED,
  WRITE,
  writeAnswer,
  writeAnswers,
  writeChange,
  writeChanges,
  writeQuestion,
} from "../wire/replica_messages.ts";
import type { Encoded } from "../wire/encoded_values.ts";
import type { Version } from "../wire/object_versions.ts";
import {
  type Alarm,
  type Answer,
  type ComparableReplica,
  type Head,
  isOk,
  type KeyHead,
  type Row,
  type SentChange,
  type Term,
} from "../wire/replica.ts";
import { piecesOf } from "./key_replication.ts";
import type { Exchange } from "../peers/exchange.ts";

/** Time after which an owner asks again, in ms. */
const TIMEOUT = 2_000;

/** Maximum length of the rows in an answer, in bytes. A longer row comes alone. */
const MAX_ROWS = 65_536;

/** The changes that travel. */
const encoded = new SharedBuffer();

/** The replica on another host. */
export class RemoteReplica implements ComparableReplica {
  readonly #exchange: Exchange;
  readonly #node: string;
  readonly #uid: number;
  /** Time for which a host may wait until it agrees to a new owner, in ms. */
  readonly #lease: number;

  /** `node` is the id of the host's node, and `uid` the number of its disk. */
  constructor(exchange: Exchange, node: string, uid: number, lease: number) {
    this.#exchange = exchange;
    this.#node = node;
    this.#uid = uid;
    this.#lease = lease;
  }

  seal(term: Term, isFree: boolean): Promise<Answer<true>> {
    return this.#ask(SEAL, term, [isFree], TIMEOUT + this.#lease);
  }

  confirm(term: Term): Promise<Answer<true>> {
    return this.#ask(CONFIRM, term, []);
  }

  async confirmAll(
    [first, ...others]: readonly Term[],
  ): Promise<readonly Answer<true>[] | null> {
    const answer = first ? await this.#ask(CONFIRM_ALL, first, [others]) : null;
    return isOk(answer) ? answer.ok : null;
  }

  head(term: Term, key: string): Promise<Answer<Head>> {
    return this.#ask(HEAD, term, [key]);
  }

  rows(
    term: Term,
    key: string,
    version: Version,
    after: string,
  ): Promise<Answer<readonly Row[]>> {
    return this.#ask(ROWS, term, [key, version, after]);
  }

  list(
    term: Term,
    start: string,
    after: string,
    isNew = false,
  ): Promise<Answer<readonly KeyHead[]>> {
    return this.#ask(LIST, term, [start, after, isNew]);
  }

  compared(term: Term): Promise<Answer<Version>> {
    return this.#ask(COMPARED, term, []);
  }

  setCompared(term: Term, version: Version): Promise<Answer<true>> {
    return this.#ask(SET_COMPARED, term, [version]);
  }

  alarms(
    term: Term,
    after: Alarm | null,
    until: number,
  ): Promise<Answer<readonly Alarm[]>> {
    return this.#ask(ALARMS, term, [after, until]);
  }

  async write(
    changes: readonly SentChange[],
  ): Promise<readonly Answer<true>[] | null> {
    const answer = await this.#exchange.ask(
      this.#node,
      WRITE,
      (to) => {
        const all = changes.map((one) => one.encoded ??= encode(one));
        writeChanges(to, this.#uid, all);
      },
      TIMEOUT,
      true,
    );
    if (answer === null) return null;
    const isAll = answer.left === 1;
    const first = isAll ? this.#read(answer, yes) : null;
    return changes.map(() => isAll ? first : this.#read(answer, yes));
  }

  forget(term: Term, key: string, version: Version): Promise<Answer<true>> {
    return this.#ask(FORGET, term, [key, version]);
  }

  async #ask<Q extends readonly unknown[], R>(
    question: ReplicaQuestion<Q, R>,
    term: Term,
    fields: Q,
    timeout = TIMEOUT,
  ): Promise<Answer<R>> {
    const answer = await this.#exchange.ask(
      this.#node,
      question.kind,
      (to) => writeQuestion(to, this.#uid, term, question, fields),
      timeout,
      // The answer to a seal waits for a lease, which is no lag.
      question.kind !== SEAL.kind,
    );
    return answer && this.#read(answer, question.readResult);
  }

  #read<R>(reader: Reader, readResult: (reader: Reader) => R): Answer<R> {
    try {
      return readAnswer(reader, readResult);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      this.#exchange.malformed++;
      return null;
    }
  }
}

/** Answers the questions of other owners with the replica on this host. */
export function serveReplica(
  exchange: Exchange,
  uid: number,
  replica: ComparableReplica,
): void {
  const serve = <Q extends readonly unknown[], R>(
    question: ReplicaQuestion<Q, R>,
    work: (term: Term, ...fields: Q) => Promise<Answer<R>>,
  ): void =>
    exchange.on(question.kind, async (reader) => {
      const asked = readQuestion(reader, uid, question);
      const answer = asked && await work(asked.term, ...asked.fields);
      return answer && ((to) => writeAnswer(to, answer, question.writeResult));
    });
  serve(SEAL, (term, isFree) => replica.seal(term, isFree));
  serve(CONFIRM, (term) => replica.confirm(term));
  serve(CONFIRM_ALL, async (first, others) => ({
    ok: await Promise.all(
      [first, ...others].map((term) => replica.confirm(term)),
    ),
  }));
  serve(HEAD, (term, key) => replica.head(term, key));
  serve(ROWS, async (term, ...fields) => {
    const page = await replica.rows(term, ...fields);
    // A page of the disk may not fit into a message.
    return isOk(page) ? { ok: piecesOf(page.ok, MAX_ROWS)[0] ?? [] } : page;
  });
  serve(LIST, (term, ...fields) => replica.list(term, ...fields));
  serve(ALARMS, (term, ...fields) => replica.alarms(term, ...fields));
  serve(FORGET, (term, ...fields) => replica.forget(term, ...fields));
  serve(COMPARED, (term) => replica.compared(term));
  serve(SET_COMPARED, (term, version) => replica.setCompared(term, version));
  exchange.on(WRITE, async (reader) => {
    const changes = readChanges(reader, uid);
    const answers = changes && await replica.write(changes);
    return answers && ((to) => writeAnswers(to, answers));
  });
}

/** Encodes a change once for all hosts. */
function encode(change: SentChange): Encoded {
  const writer = encoded.writer(change.size);
  const start = writer.at;
  writeChange(writer, change);
  return { bytes: writer.bytes, start, end: writer.at };
}

function yes(): true {
  return true;
}
