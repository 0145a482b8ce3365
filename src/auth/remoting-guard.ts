// All remoting requests are checked here, before any handler sees them.
//
// Most requests look like an earlier one on their connection. For those the decision is remembered as a grant, and only
// the signature is checked. A grant ends as soon as the user or the ACL changes.

import { errorText, sameBytes } from '../common/index.ts';
import {
  type Channel,
  type HeaderLayout,
  type HeaderView,
  type HeldRequest,
  type Request,
  RequestCode,
  type RequestGuard,
  ResponseCode,
  splitAddress,
} from '../remoting/index.ts';
import { type AccessControl, isChange } from './access-control.ts';
import type { Account } from './account.ts';
import { type Fields, parseObject, refuse } from './fields.ts';
import type { Action, Need } from './model.ts';
import { needsOf, topicNeed } from './request-needs.ts';
import { loadNativeSha1, SignatureCheck, type SigningKey } from './signature.ts';
import { SignedText } from './signed-text.ts';

/** Returns the topic of the message at a physical offset. */
export type TopicAt = (offset: number) => Promise<string | undefined>;

/**
 * A remembered decision. It allows a request whose header fields at `indexes` hold exactly the bytes in `values`. These
 * are the fields that the decision depended on. A grant belongs to one HeaderLayout (src/remoting), which describes
 * headers that have the same fields in the same places.
 */
interface Grant {
  readonly account: Account;
  readonly indexes: readonly number[];
  readonly values: readonly Uint8Array[];
}

/** The grants for the headers of one layout on one connection. */
interface Grants {
  readonly signed: SignedText;
  readonly list: Grant[];
}

interface Connection {
  readonly sourceIp: string;
  readonly grants: WeakMap<HeaderLayout, Grants>;
  /** The key of the last good signature, and the wall time of that check. */
  provenKey: SigningKey | undefined;
  provenAt: number;
}

const GRANTS_PER_LAYOUT = 16;
/** No handler parses a longer body. */
const BODY_LIMIT = 4 * 1024 * 1024;

/**
 * These requests name a message by its physical offset. Each entry gives the action that is needed on the message's
 * topic, and the name of the header field that holds the consumer group, if there is one.
 */
const BY_OFFSET = new Map<number, [Action, string?]>([
  [RequestCode.VIEW_MESSAGE_BY_ID, ['Get']],
  [RequestCode.CONSUMER_SEND_MSG_BACK, ['Sub', 'group']],
  [RequestCode.CONSUME_MESSAGE_DIRECTLY, ['Sub', 'consumerGroup']],
  [RequestCode.RESUME_CHECK_HALF_MESSAGE, ['Update']],
]);

export class RemotingGuard implements RequestGuard {
  readonly trustsProxy: (ip: string) => boolean;
  readonly #access: AccessControl;
  readonly #cluster: string;
  readonly #topicAt: TopicAt | undefined;
  readonly #signatures: SignatureCheck;
  readonly #connections = new WeakMap<Channel, Connection>();
  /** Set while a held request is handled again, so that it isn't held twice. */
  #resumed = false;

  constructor(access: AccessControl, cluster: string, topicAt?: TopicAt) {
    this.trustsProxy = access.trustsProxy;
    this.#access = access;
    this.#signatures = new SignatureCheck(loadNativeSha1(access.logger));
    this.#cluster = cluster;
    this.#topicAt = topicAt;
  }

  admits(request: Request): boolean {
    if (this.#access.accounts.load !== undefined && this.#waitsForAccount(request)) return false;
    const connection = this.#connections.get(request.channel) ?? this.#open(request.channel);
    const { header } = request;
    const grants = header.layout === undefined ? undefined : connection.grants.get(header.layout);
    if (grants !== undefined) {
      const account = grantedTo(grants.list, header);
      if (account !== undefined) {
        if (this.#access.accounts.get(account.user.username) !== account) grants.list.length = 0;
        else if (this.#isSigned(request, connection, account.key, grants)) return true;
      }
    }
    return this.#decide(request, connection, grants);
  }

  #open(channel: Channel): Connection {
    const sourceIp = splitAddress(channel.remoteAddress).host;
    const connection = { sourceIp, grants: new WeakMap(), provenKey: undefined, provenAt: 0 };
    this.#connections.set(channel, connection);
    return connection;
  }

  #isSigned(request: Request, connection: Connection, key: SigningKey, grants: Grants | undefined): boolean {
    const age = request.now - connection.provenAt;
    if (connection.provenKey === key && age >= 0 && age < this.#access.config.statefulMs) return true;
    if (!this.#signatures.passes(request, key, grants?.signed)) return false;
    connection.provenKey = key;
    connection.provenAt = request.now;
    return true;
  }

  #decide(request: Request, connection: Connection, grants: Grants | undefined): boolean {
    const { code, header } = request;
    const fieldsRead: string[] = [];
    let body: Fields | undefined;
    let needs: Need[] = [];
    const facts = {
      cluster: this.#cluster,
      field(name: string): string {
        if (!fieldsRead.includes(name)) fieldsRead.push(name);
        return header.get(name) ?? '';
      },
      body: (): Fields => (body ??= bodyOf(request)),
    };
    const username = facts.field('AccessKey');
    const refusal = this.#access.check({
      username,
      sourceIp: connection.sourceIp,
      request: String(code),
      isSignedBy: (key) => this.#isSigned(request, connection, key, grants),
      needs: () => (needs = needsOf(code, facts)),
    });
    if (refusal !== undefined) {
      request.respond(ResponseCode.NO_PERMISSION, refusal);
      return false;
    }
    if (BY_OFFSET.has(code)) return !this.#waitsForTopic(request, username, connection.sourceIp);
    const account = this.#access.accounts.get(username);
    if (account !== undefined && body === undefined && !needs.some(isChange)) {
      addGrant(connection, header, account, fieldsRead);
    }
    return true;
  }

  #waitsForAccount(request: Request): boolean {
    const loading = this.#resumed ? undefined : this.#access.accounts.load?.(request.header.get('AccessKey') ?? '');
    if (loading !== undefined)
      this.#hold(
        request,
        loading.then(() => undefined),
      );
    return loading !== undefined;
  }

  /**
   * Checks the topic of the stored message. Unlike us, RocketMQ believes the topic in the header, so any consumer can
   * fetch any message by guessing offsets.
   */
  #waitsForTopic(request: Request, username: string, sourceIp: string): boolean {
    const { code, header } = request;
    const { enabled, whitelist } = this.#access.config.authorization;
    if (this.#resumed || this.#topicAt === undefined || !enabled || whitelist.has(String(code))) return false;
    const [action, groupField] = BY_OFFSET.get(code)!;
    const group = groupField && header.get(groupField);
    const isById = code === RequestCode.CONSUME_MESSAGE_DIRECTLY || code === RequestCode.RESUME_CHECK_HALF_MESSAGE;
    const offset = isById ? Number(`0x${header.required('msgId').slice(-16)}`) : header.long('offset');
    // A message id that the producer has made contains no offset. The handler looks such an id up in the topic that the
    // header names, and the permission for that topic has been checked already.
    if (isById && !Number.isSafeInteger(offset)) return false;
    const refusal = this.#topicAt(offset).then((topic) => {
      if (topic === undefined) throw new Error(`can not find message by the offset, ${offset}`);
      return this.#access.refusal(username, [topicNeed(topic, [action], group)], sourceIp, String(code));
    });
    this.#hold(request, refusal);
    return true;
  }

  /** Holds the request, and all that follows it on its connection, until `refusal` has settled. */
  #hold(request: Request, refusal: Promise<string | undefined>): void {
    const held = request.hold();
    held.channel.holdInput();
    void refusal
      .finally(() => held.channel.resumeInput())
      .then(
        (reason) => (reason === undefined ? this.#resume(held) : held.respond(ResponseCode.NO_PERMISSION, reason)),
        (error: unknown) => held.respond(ResponseCode.SYSTEM_ERROR, errorText(error)),
      );
  }

  #resume(held: HeldRequest): void {
    this.#resumed = true;
    try {
      held.again();
    } finally {
      this.#resumed = false;
    }
  }
}

function bodyOf({ bodyEnd, bodyStart, buffer, code }: Request): Fields {
  if (bodyEnd - bodyStart > BODY_LIMIT) refuse(`the body has ${bodyEnd - bodyStart} bytes, the limit is ${BODY_LIMIT}`);
  // The guard must read the body as its handler will, and the handler for batches doesn't follow `$ref`.
  return parseObject(buffer.subarray(bodyStart, bodyEnd), code !== RequestCode.BATCH_ACK_MESSAGE);
}

function grantedTo(grants: readonly Grant[], header: HeaderView): Account | undefined {
  for (const { account, indexes, values } of grants) {
    // Within a layout each value has a fixed length.
    let i = indexes.length - 1;
    while (i >= 0 && sameBytes(header.buffer, header.valueStart(indexes[i]!), values[i]!, 0, values[i]!.length)) i--;
    if (i < 0) return account;
  }
  return undefined;
}

function addGrant(connection: Connection, header: HeaderView, account: Account, fields: readonly string[]): void {
  if (header.layout === undefined) return;
  let grants = connection.grants.get(header.layout);
  if (grants === undefined) {
    const signed = SignedText.of(header);
    if (signed === undefined) return;
    grants = { signed, list: [] };
    connection.grants.set(header.layout, grants);
  }
  if (grants.list.length === GRANTS_PER_LAYOUT) return;
  const indexes = fields.map((name) => header.indexOf(name)).filter((index) => index >= 0);
  const values = indexes.map((i) => new Uint8Array(header.buffer.subarray(header.valueStart(i), header.valueEnd(i))));
  grants.list.push({ account, indexes, values });
}
