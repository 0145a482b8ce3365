// All remoting requests are checked here, before any handler sees them.
//
// Most requests look like an earlier one on their connection. For those the decision is remembered as a grant, and only
// the signature is checked. A grant ends as soon as the user or the ACL changes.

import { errorText, sameBytes, type Timer } from '../common/index.ts';
import {
  type Channel,
  type HeaderLayout,
  type HeaderView,
  type HeldRequest,
  type Request,
  RequestCode,
  type RequestGuard,
  ResponseCode,
  requestRow,
  splitAddress,
} from '../remoting/index.ts';
import { type AccessControl, isChange } from './access-control.ts';
import type { Account } from './account.ts';
import type { AuthConfig } from './auth-config.ts';
import { CALLER_FIELDS, namedCaller } from './caller.ts';
import { type Fields, parseObject, refuse } from './fields.ts';
import type { Need } from './model.ts';
import { needsOf } from './request-needs.ts';
import { loadNativeSha1, SignatureCheck, type SigningKey } from './signature.ts';
import { SignedText } from './signed-text.ts';
import { type CountedConnection, countedChannel } from './user-connections.ts';

/**
 * A remembered decision. It allows a request whose header fields at `indexes` hold exactly the bytes in `values`. These
 * are the fields that the decision depended on. A grant belongs to one HeaderLayout (src/remoting), which describes
 * headers that have the same fields in the same places.
 */
interface Grant {
  readonly account: Account;
  /** The user for whom a proxy has sent the request. */
  readonly client: Account | undefined;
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
  readonly counted: CountedConnection;
  /** The checks under which the grants were made. */
  config: AuthConfig;
  grants: WeakMap<HeaderLayout, Grants>;
  /** The key of the last good signature, and the wall time of that check. */
  provenKey: SigningKey | undefined;
  provenAt: number;
  /** It is set once the connection has been refused. */
  closing: Timer | undefined;
}

/** A slave asks its master for these, and a Java slave signs them if it has inner credentials. */
const REPLICA_REQUESTS: readonly number[] = [RequestCode.EXCHANGE_BROKER_HA_INFO, RequestCode.GET_ALL_DELAY_OFFSET];

const GRANTS_PER_LAYOUT = 16;
/** No handler parses a longer body. */
const BODY_LIMIT = 4 * 1024 * 1024;

/** A refused connection is closed after this time, when its client has read why. */
const CLOSE_MS = 1000;

export class RemotingGuard implements RequestGuard {
  readonly trustsProxy: (ip: string) => boolean;
  readonly #access: AccessControl;
  readonly #cluster: string;
  readonly #signatures: SignatureCheck;
  readonly #connections = new WeakMap<Channel, Connection>();
  /** Set while a held request is handled again, so that it isn't held twice. */
  #resumed = false;

  constructor(access: AccessControl, cluster: string) {
    this.trustsProxy = access.trustsProxy;
    this.#access = access;
    this.#signatures = new SignatureCheck(loadNativeSha1(access.logger));
    this.#cluster = cluster;
  }

  admits(request: Request): boolean {
    if (this.#access.accounts.load !== undefined && this.#waitsForRebuild(request)) return false;
    const connection = this.#connections.get(request.channel) ?? this.#open(request.channel);
    if (connection.config !== this.#access.config) {
      connection.config = this.#access.config;
      connection.grants = new WeakMap();
    }
    const { header } = request;
    const grants = header.layout === undefined ? undefined : connection.grants.get(header.layout);
    if (grants !== undefined) {
      const grant = grantFor(grants.list, header);
      if (grant !== undefined) {
        if (!this.#isCurrent(grant.account) || !this.#isCurrent(grant.client)) grants.list.length = 0;
        else if (this.#isSigned(request, connection, grant.account.key, grants)) return true;
      }
    }
    return this.#decide(request, connection, grants);
  }

  #open(channel: Channel): Connection {
    const sourceIp = splitAddress(channel.remoteAddress).host;
    const counted = countedChannel(channel);
    const connection = {
      sourceIp,
      counted,
      config: this.#access.config,
      grants: new WeakMap<HeaderLayout, Grants>(),
      provenKey: undefined,
      provenAt: 0,
      closing: undefined,
    };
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
    const { accounts } = this.#access;
    const account = accounts.get(username);
    if (account === undefined) return true;
    if (account.isSuper && REPLICA_REQUESTS.includes(code)) this.#noteReplica(request);
    if (!account.isSuper && !this.#admitsConnection(request, connection)) return false;
    // If a proxy passes on a send, its client is checked too. So a revocation works before the proxy has learnt of it.
    // The path of delivery does the same for the requests that fetch messages.
    const named = account.isSuper && requestRow(code).kind === 'send' ? namedCaller(header) : undefined;
    const ofNamed = named && this.#access.refusalOf(named, needsOf(code, facts), String(code));
    if (ofNamed !== undefined) {
      request.respond(ResponseCode.NO_PERMISSION, ofNamed);
      return false;
    }
    if (body === undefined && !needs.some(isChange)) {
      const client = named && accounts.get(named.username);
      addGrant(connection, header, { account, client }, [...fieldsRead, ...CALLER_FIELDS]);
    }
    return true;
  }

  #noteReplica(request: Request): void {
    const { channel } = request;
    const { replicaChannels } = this.#access;
    if (!replicaChannels.has(channel)) channel.onClose(() => replicaChannels.delete(channel));
    replicaChannels.set(channel, this.#access.signerOf(request));
  }

  #admitsConnection(request: Request, connection: Connection): boolean {
    const { channel } = request;
    const username = this.#access.signerOf(request);
    const refusal = username === '' ? undefined : this.#access.connections.refusal(username, connection.counted);
    if (refusal === undefined) return true;
    request.respond(ResponseCode.SYSTEM_BUSY, refusal);
    connection.closing ??= this.#access.clock.after(CLOSE_MS, () => channel.close(refusal));
    return false;
  }

  #isCurrent(account: Account | undefined): boolean {
    return account === undefined || this.#access.accounts.get(account.user.username) === account;
  }

  #waitsForRebuild(request: Request): boolean {
    const loading = this.#resumed ? undefined : this.#access.accounts.load?.(request.header.get('AccessKey') ?? '');
    if (loading !== undefined) this.#hold(request, loading);
    return loading !== undefined;
  }

  /** Holds the request, and all that follows it on its connection, until its account is loaded. */
  #hold(request: Request, loading: Promise<void>): void {
    const held = request.hold();
    held.channel.holdInput();
    void loading
      .finally(() => held.channel.resumeInput())
      .then(
        () => this.#resume(held),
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

function grantFor(grants: readonly Grant[], header: HeaderView): Grant | undefined {
  for (const grant of grants) {
    const { indexes, values } = grant;
    // Within a layout each value has a fixed length.
    let i = indexes.length - 1;
    while (i >= 0 && sameBytes(header.buffer, header.valueStart(indexes[i]!), values[i]!, 0, values[i]!.length)) i--;
    if (i < 0) return grant;
  }
  return undefined;
}

function addGrant(
  connection: Connection,
  header: HeaderView,
  users: Pick<Grant, 'account' | 'client'>,
  fields: readonly string[],
): void {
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
  grants.list.push({ account: users.account, client: users.client, indexes, values });
}
