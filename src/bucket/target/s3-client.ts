// The four requests of a bucket in S3's protocol, signed with Signature Version 4. This module and its libraries
// are loaded by the first request (s3-bucket.ts).
//
// A failed request is tried three times, and a request that stalls for 20 s is aborted. The upload then pauses before
// it tries again, by default for up to 7 s, or 56 s if the bucket refuses or is full.

import { createHash } from 'node:crypto';
import aws4 from 'aws4';
import {
  backOffMs,
  type Clock,
  errorText,
  type Logger,
  loopShare,
  type Random,
  Waiter,
  withJitter,
} from '../../common/index.ts';
import {
  type BucketCounts,
  BucketError,
  type ByteRange,
  folderOf,
  type ListOptions,
  type ListPage,
  MAX_PAGE_OBJECTS,
  NOT_ENCRYPTED,
  type TakeBytes,
} from './bucket.ts';
import type { CredentialsDependencies, S3Credentials } from './credential-formats.ts';
import { type HttpAnswer, HttpConnections, type HttpHead, type HttpRequest, slicesOf } from './http-exchange.ts';
import { proxyFor } from './https-proxy.ts';
import type { BucketAccess, S3Address } from './s3-address.ts';
import { failureOf, listPageOf } from './s3-answers.ts';
import { CredentialsSource } from './s3-credentials.ts';

export interface S3Dependencies extends CredentialsDependencies {
  readonly random: Random;
  readonly logger?: Logger | undefined;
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

/** The caller handles outages that outlast these attempts. */
const MAX_ATTEMPTS = 3;
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_VERIFY|UNABLE_TO_GET_ISSUER/;
const UNKNOWN_PARAMETER = /^(NotImplemented|InvalidArgument|InvalidRequest)$/;
const SHA256_OF_NOTHING = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

export class S3Client {
  readonly #address: S3Address;
  readonly #counts: BucketCounts;
  readonly #deps: S3Dependencies;
  readonly #credentials: CredentialsSource;
  readonly #connections: HttpConnections;
  /** The pauses between two attempts, which `close` ends. */
  readonly #pauses: Waiter;
  /** The next three fields are learnt from the server's answers. */
  #pagesByMarker = false;
  #needsChecksum = false;
  #confirmsEncryption: boolean | undefined;
  #isClosed = false;

  /** @throws BucketError if HTTPS_PROXY can't be used. */
  constructor(address: S3Address, access: BucketAccess, counts: BucketCounts, deps: S3Dependencies) {
    this.#address = address;
    this.#counts = counts;
    this.#deps = deps;
    this.#pauses = new Waiter(deps.clock);
    this.#credentials = new CredentialsSource(access, address.region, deps);
    this.#connections = new HttpConnections(address.server, deps);
  }

  describe(): Record<string, string> {
    const { server, encryption } = this.#address;
    const proxy = proxyFor(server, this.#deps.env);
    return {
      server: `${server.origin}${proxy === undefined ? '' : `, through the proxy ${proxy.host}`}`,
      credentials: this.#credentials.origin,
      ...(this.#pagesByMarker && { paging: 'by marker' }),
      ...(this.#needsChecksum && { checksum: 'the server demands Content-MD5' }),
      ...(this.#confirmsEncryption !== undefined && {
        encryption: this.#confirmsEncryption ? Object.values(encryption).join(' with ') : NOT_ENCRYPTED,
      }),
    };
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
    const { encryption, server } = this.#address;
    const { clock } = this.#deps;
    const size = body.reduce((sum, part) => sum + part.length, 0);
    const hasChecksum = this.#needsChecksum;
    const outcome = await this.#call({
      kind: 'puts',
      key,
      body,
      headers: {
        'Content-Length': `${size}`,
        'Content-Type': 'application/octet-stream',
        // TLS protects the body already, and each hash costs a pass over it.
        'X-Amz-Content-Sha256':
          server.protocol === 'https:' ? 'UNSIGNED-PAYLOAD' : (await hashOf('sha256', body, clock)).toString('hex'),
        ...(hasChecksum && { 'Content-MD5': (await hashOf('md5', body, clock)).toString('base64') }),
        ...encryption,
        ...(ifAbsent && this.#address.ifAbsent),
      },
      read: (answer, code) => {
        if (answer.status === 200) return answer;
        if (!hasChecksum && answer.status === 400 && /MD5|checksum/i.test(answer.body.toString())) return 'checksum';
        return ifAbsent && (answer.status === 412 || code === 'FileAlreadyExists') ? 'exists' : undefined;
      },
    });
    if (outcome === 'exists') return false;
    if (outcome === 'checksum') {
      // A bucket with Object Lock takes no PUT without a checksum.
      this.#needsChecksum = true;
      return await this.put(key, body, ifAbsent);
    }
    this.#counts.bytesWritten += size;
    if (Object.keys(encryption).length > 0) this.#noteEncryption(outcome);
    return true;
  }

  /**
   * Uses the second version of the listing until a server refuses it, or answers in the first. A page's token is the
   * parameter that asks for it, with its value.
   */
  async list(prefix: string, options: ListOptions): Promise<ListPage> {
    const { after = '', page, limit = MAX_PAGE_OBJECTS } = options;
    const base = this.#address.prefix;
    const query = new URLSearchParams(page);
    const byMarker = page === undefined ? this.#pagesByMarker : query.has('marker');
    if (!byMarker) query.set('list-type', '2');
    // A server that has ignored `start-after` may name a marker before it.
    if (after !== '' && (byMarker ? (query.get('marker') ?? '') < base + after : page === undefined)) {
      query.set(byMarker ? 'marker' : 'start-after', base + after);
    }
    const found = await this.#call({
      kind: 'lists',
      key: prefix,
      query: { ...Object.fromEntries(query), 'max-keys': `${limit}`, prefix: base + prefix },
      read: ({ status, body }, code) => {
        if (!byMarker && page === undefined && UNKNOWN_PARAMETER.test(code)) return 'refused';
        const read = status === 200 ? listPageOf(body, base) : undefined;
        // A page that names itself as the next one would make the listing endless.
        return read?.next !== undefined && query.get(read.next[0]) === read.next[1] ? undefined : read;
      },
    });
    if (found === 'refused' || found.next?.[0] === 'marker') this.#pagesByMarker = true;
    if (found === 'refused') return await this.list(prefix, options);
    const objects = found.objects.filter(({ key }) => key > after);
    // Readers take the first manifest for the newest. Some servers sort folders in their own way, which does no harm.
    const keys = objects.map(({ key }) => key);
    if (keys.some((key, i) => i > 0 && key < keys[i - 1]! && folderOf(key) === folderOf(keys[i - 1]!))) {
      throw new BucketError(
        'refusing',
        `cannot list ${this.#address.url}/${prefix}: the server does not sort its keys`,
      );
    }
    return { objects, next: found.next && `${found.next[0]}=${encodeURIComponent(found.next[1])}` };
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
    this.#pauses.wakeAll();
    this.#credentials.close();
    this.#connections.close();
  }

  /** Each provider repeats the header under its own prefix. A server that does not know it ignores it. */
  #noteEncryption({ headers }: HttpHead): void {
    const isConfirmed = Object.keys(headers).some((name) => name.endsWith('-server-side-encryption'));
    if (!isConfirmed && this.#confirmsEncryption !== false) {
      this.#deps.logger?.warn(`gantryBucketEncryption may have no effect in ${this.#address.url}: ${NOT_ENCRYPTED}`);
    }
    this.#confirmsEncryption = isConfirmed && this.#confirmsEncryption !== false;
  }

  async #call<T>(call: Call<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const outcome = await this.#attempt(call);
      if ('value' in outcome) return outcome.value;
      const { error, mayRepeat } = outcome;
      if (error.fault !== 'missing') this.#counts.failures++;
      if (!mayRepeat || attempt === MAX_ATTEMPTS || this.#isClosed) throw error;
      // With so few attempts, each takes two steps of the back-off.
      if (error.fault === 'away') await this.#pauses.sleep(withJitter(backOffMs(2 * attempt), this.#deps.random));
    }
  }

  async #attempt<T>(call: Call<T>): Promise<{ value: T } | { error: BucketError; mayRepeat: boolean }> {
    const { method, verb, maxAnswerBytes } = KINDS[call.kind];
    const name = `${this.#address.url}/${call.key}`;
    const failed = (fault: BucketError['fault'], why: string, mayRepeat = fault === 'away') => ({
      error: new BucketError(fault, fault === 'missing' ? `${name} is missing` : `cannot ${verb} ${name}: ${why}`),
      mayRepeat,
    });
    const credentials = this.#isClosed ? undefined : await this.#credentials.current();
    if (this.#isClosed) return failed('away', 'the bucket was closed');
    if (credentials === undefined) return failed('refusing', `no credentials for S3: ${this.#credentials.problem}`);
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
      const why = `${this.describe()['server']}: ${errorText(error).trim() || code}`;
      const advice = UNKNOWN_AUTHORITY.test(code) ? '; name its certificate authority in NODE_EXTRA_CA_CERTS' : '';
      return failed(isAboutTls ? 'refusing' : 'away', why + advice);
    }
    const secrets = [credentials.secretAccessKey, credentials.sessionToken ?? credentials.secretAccessKey];
    const failure = answer.status >= 300 ? failureOf(answer, secrets) : undefined;
    const value = call.read(answer, failure?.code ?? '');
    if (value !== undefined) return { value };
    if (failure === undefined) {
      return failed('away', `the answer of ${this.#address.server.host} is truncated or not S3's`);
    }
    if (!failure.isAboutCredentials) return failed(failure.fault, failure.text);
    const hasOther = await this.#credentials.hasOtherThan(credentials);
    return failed('refusing', `${failure.text}; the credentials are ${this.#credentials.origin}`, hasOther);
  }

  #sign(call: Call<unknown>, credentials: S3Credentials): { path: string; headers: Record<string, string> } {
    const { server, region, bucketPath, prefix } = this.#address;
    const { host } = server;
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
async function hashOf(algorithm: string, parts: readonly Uint8Array[], clock: Clock): Promise<Buffer> {
  const hash = createHash(algorithm);
  const share = loopShare(clock);
  for (const slice of slicesOf(parts)) {
    hash.update(slice);
    await share();
  }
  return hash.digest();
}
