// The four requests of a bucket in S3's protocol, signed with Signature Version 4. This module and its two libraries
// are loaded by the first request (s3-bucket.ts).

import { createHash } from 'node:crypto';
import aws4 from 'aws4';
import { type Clock, errorText, loopShare, type Random } from '../../common/index.ts';
import {
  type BucketCounts,
  BucketError,
  type ByteRange,
  type ListOptions,
  type ListPage,
  MAX_PAGE_OBJECTS,
  type TakeBytes,
} from './bucket.ts';
import { type HttpAnswer, HttpConnections, type HttpHead, type HttpRequest, slicesOf } from './http-exchange.ts';
import type { S3Address } from './s3-address.ts';
import { failureOf, listPageOf } from './s3-answers.ts';
import { type CredentialsDependencies, CredentialsSource, type S3Credentials } from './s3-credentials.ts';

export interface S3Dependencies extends CredentialsDependencies {
  readonly random: Random;
}

interface Call<T> {
  readonly kind: keyof typeof KINDS;
  /** The key, or the prefix of a listing. */
  readonly key: string;
  readonly query?: Record<string, string>;
  readonly headers?: Record<string, string>;
  readonly body?: readonly Uint8Array[];
  readonly receiverFor?: HttpRequest['receiverFor'];
  /** Returns undefined for an answer that is a failure. `code` is S3's name for an error. */
  read(answer: HttpAnswer, code: string): T | undefined;
}

const KINDS = {
  gets: { method: 'GET', verb: 'read', maxAnswerBytes: 1024 ** 3 },
  puts: { method: 'PUT', verb: 'write', maxAnswerBytes: 1024 ** 2 },
  lists: { method: 'GET', verb: 'list', maxAnswerBytes: 8 * 1024 ** 2 },
  deletes: { method: 'DELETE', verb: 'remove', maxAnswerBytes: 1024 ** 2 },
} as const;

/** The longest pauses before the second and third attempt. The caller handles longer outages. */
const PAUSES_MS = [200, 800];
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_VERIFY|UNABLE_TO_GET_ISSUER/;
const SHA256_OF_NOTHING = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

export class S3Client {
  readonly #address: S3Address;
  readonly #counts: BucketCounts;
  readonly #deps: S3Dependencies;
  readonly #credentials: CredentialsSource;
  readonly #connections: HttpConnections;
  /** Each of these ends a pause between two attempts. */
  readonly #pauses = new Set<() => void>();
  #conditionsChecked: Promise<void> | undefined;
  #isClosed = false;

  constructor(address: S3Address, credentialsFile: string | undefined, counts: BucketCounts, deps: S3Dependencies) {
    this.#address = address;
    this.#counts = counts;
    this.#deps = deps;
    this.#credentials = new CredentialsSource(credentialsFile, deps);
    this.#connections = new HttpConnections(address, deps.clock);
  }

  async get(key: string, range: ByteRange | undefined): Promise<Uint8Array> {
    const bytes = await this.#call({
      kind: 'gets',
      key,
      headers: range === undefined ? {} : rangeHeader(range),
      read: (answer) => (range !== undefined ? partOf(answer, range) : answer.status === 200 ? answer.body : undefined),
    });
    this.#counts.bytesRead += bytes.length;
    return bytes;
  }

  async scan(key: string, range: ByteRange, take: TakeBytes): Promise<void> {
    await this.#call({
      kind: 'gets',
      key,
      headers: rangeHeader(range),
      receiverFor: (head) => {
        const start = startOfBody(head, range);
        if (start === undefined) return undefined;
        return (bytes, at) => {
          this.#counts.bytesRead += bytes.length;
          take(bytes, start + at);
        };
      },
      read: (answer) => partOf(answer, range),
    });
  }

  async put(key: string, body: readonly Uint8Array[], ifAbsent: boolean): Promise<boolean> {
    if (ifAbsent) {
      this.#conditionsChecked ??= this.#checkConditions().catch((error) => {
        this.#conditionsChecked = undefined;
        throw error;
      });
      await this.#conditionsChecked;
    }
    return this.#put(key, body, ifAbsent);
  }

  list(prefix: string, { after, page }: ListOptions): Promise<ListPage> {
    const base = this.#address.prefix;
    const query: Record<string, string> = {
      'list-type': '2',
      'max-keys': `${MAX_PAGE_OBJECTS}`,
      prefix: base + prefix,
    };
    if (page !== undefined) query['continuation-token'] = page;
    else if (after) query['start-after'] = base + after;
    return this.#call({
      kind: 'lists',
      key: prefix,
      query,
      read: ({ status, body }) => {
        const found = status === 200 ? listPageOf(body, base) : undefined;
        // A page that names itself as the next one would make the listing endless.
        return page !== undefined && found?.next === page ? undefined : found;
      },
    });
  }

  async delete(key: string): Promise<void> {
    await this.#call({
      kind: 'deletes',
      key,
      read: ({ status }, code) => status === 204 || status === 200 || code === 'NoSuchKey' || undefined,
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const end of this.#pauses) end();
    this.#connections.close();
  }

  async #put(key: string, body: readonly Uint8Array[], ifAbsent: boolean): Promise<boolean> {
    const size = body.reduce((sum, part) => sum + part.length, 0);
    const stored = await this.#call({
      kind: 'puts',
      key,
      body,
      headers: {
        'Content-Length': `${size}`,
        'Content-Type': 'application/octet-stream',
        // TLS protects the body already, and a hash would cost a pass over it.
        'X-Amz-Content-Sha256': this.#address.isTls ? 'UNSIGNED-PAYLOAD' : await sha256Of(body, this.#deps.clock),
        ...(ifAbsent ? this.#address.ifAbsent : {}),
      },
      read: ({ status }, code) => {
        if (status === 200) return true;
        return ifAbsent && (status === 412 || code === 'FileAlreadyExists') ? false : undefined;
      },
    });
    if (stored) this.#counts.bytesWritten += size;
    return stored;
  }

  /**
   * Some servers silently ignore the condition of a put, and a deposed master could then overwrite its successor's
   * work. So the first such put is preceded by two conditional puts of a throw-away object. The server must refuse the
   * second one.
   */
  async #checkConditions(): Promise<void> {
    const { random } = this.#deps;
    const key = `.probe-${random.int(2 ** 30)}-${random.int(2 ** 30)}`;
    await this.#put(key, [Buffer.from('1')], true);
    const wasReplaced = await this.#put(key, [Buffer.from('2')], true);
    // Without the right to delete, a one-byte object remains, which `list` never returns.
    await this.delete(key).catch(() => {});
    if (!wasReplaced) return;
    this.#counts.failures++;
    const [header] = Object.keys(this.#address.ifAbsent);
    const why = `the server ignores ${header}, so two brokers could overwrite each other; it needs a newer version`;
    throw new BucketError('refusing', `cannot write to ${this.#address.url}: ${why}`);
  }

  async #call<T>(call: Call<T>): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const outcome = await this.#attempt(call);
      if ('value' in outcome) return outcome.value;
      const { error, mayRepeat } = outcome;
      if (error.fault !== 'missing') this.#counts.failures++;
      if (!mayRepeat || attempt === PAUSES_MS.length || this.#isClosed) throw error;
      if (error.fault === 'away') await this.#pause(PAUSES_MS[attempt]! * (0.5 + this.#deps.random.fraction() / 2));
    }
  }

  async #attempt<T>(call: Call<T>): Promise<{ value: T } | { error: BucketError; mayRepeat: boolean }> {
    const { method, verb, maxAnswerBytes } = KINDS[call.kind];
    const name = `${this.#address.url}/${call.key}`;
    const failed = (fault: BucketError['fault'], why: string, mayRepeat = fault === 'away') => ({
      error: new BucketError(fault, fault === 'missing' ? `${name} is missing` : `cannot ${verb} ${name}: ${why}`),
      mayRepeat,
    });
    if (this.#isClosed) return failed('away', 'the bucket was closed');
    let credentials: S3Credentials;
    try {
      credentials = this.#credentials.current();
    } catch (error) {
      return failed('refusing', errorText(error));
    }
    this.#counts[call.kind]++;
    let answer: HttpAnswer;
    try {
      const signed = this.#sign(call, credentials);
      answer = await this.#connections.exchange({
        method,
        ...signed,
        body: call.body ?? [],
        maxAnswerBytes,
        receiverFor: call.receiverFor,
      });
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      const isAboutTls = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY|ERR_SSL|EPROTO/.test(code);
      const why = `${this.#address.host}: ${errorText(error).trim() || code}`;
      const advice = UNKNOWN_AUTHORITY.test(code) ? '; name its certificate authority in NODE_EXTRA_CA_CERTS' : '';
      return failed(isAboutTls ? 'refusing' : 'away', why + advice);
    }
    const secrets = [credentials.secretAccessKey, credentials.sessionToken ?? credentials.secretAccessKey];
    const failure = answer.status >= 300 ? failureOf(answer, secrets) : undefined;
    const value = call.read(answer, failure?.code ?? '');
    if (value !== undefined) return { value };
    if (failure === undefined) return failed('away', `the answer of ${this.#address.host} is cut short or not S3's`);
    if (!failure.isAboutCredentials) return failed(failure.fault, failure.text);
    const hasOther = this.#credentials.hasOtherThan(credentials);
    return failed('refusing', `${failure.text}; ${this.#credentials.origin}`, hasOther);
  }

  #sign(call: Call<unknown>, credentials: S3Credentials): { path: string; headers: Record<string, string> } {
    const { host, region, bucketPath, prefix } = this.#address;
    const query = Object.entries(call.query ?? {}).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const path =
      call.query === undefined
        ? `${bucketPath}/${(prefix + call.key).split('/').map(encodeURIComponent).join('/')}`
        : `${bucketPath || '/'}?${query.join('&')}`;
    const date = new Date(this.#deps.clock.now()).toISOString().replace(/[:-]|\.\d{3}/g, '');
    const headers = { Host: host, 'X-Amz-Date': date, 'X-Amz-Content-Sha256': SHA256_OF_NOTHING, ...call.headers };
    const { method } = KINDS[call.kind];
    const signed = aws4.sign({ service: 's3', region, host, method, path, headers }, credentials);
    return { path: signed.path!, headers: signed.headers as Record<string, string> };
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        this.#pauses.delete(end);
        resolve();
      };
      const timer = this.#deps.clock.after(ms, end);
      this.#pauses.add(end);
    });
  }
}

function rangeHeader({ start, length }: ByteRange): Record<string, string> {
  return { Range: `bytes=${start}-${start + length - 1}` };
}

function contentRange({ headers }: HttpHead): { first: number; last: number } {
  const [, first, last] = /^bytes (\d+)-(\d+)\//.exec(headers['content-range'] ?? '') ?? [];
  return { first: Number(first), last: Number(last) };
}

/** Returns where in the object the body of an answer begins, or undefined if it is not an answer to `range`. */
function startOfBody(head: HttpHead, { start }: ByteRange): number | undefined {
  // A server may ignore the range and send the whole object.
  if (head.status === 200) return 0;
  return head.status === 206 && contentRange(head).first === start ? start : undefined;
}

/** Returns the wanted part of the body, or undefined if the answer is not a whole answer to `range`. */
function partOf(answer: HttpAnswer, { start, length }: ByteRange): Uint8Array | undefined {
  const { status, body, size } = answer;
  if (status === 200) return body.subarray(start, start + length);
  if (status === 416) return new Uint8Array(0);
  const { first, last } = contentRange(answer);
  return status === 206 && first === start && last - start + 1 === size && size <= length ? body : undefined;
}

/** Hashes in steps. Node could do it in a thread, but would first copy the whole body. */
async function sha256Of(parts: readonly Uint8Array[], clock: Clock): Promise<string> {
  const [hash, share] = [createHash('sha256'), loopShare(clock)];
  for (const slice of slicesOf(parts)) {
    hash.update(slice);
    await share();
  }
  return hash.digest('hex');
}
