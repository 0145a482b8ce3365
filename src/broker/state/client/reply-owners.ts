// Under access control, decides which connection gets a reply. A reply names only a client id, which any user can
// use, and the correlation id of its request, which only those know who have read the request.

import type { Caller } from '../../../auth/index.ts';
import { newMap, removeInner } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { Rights } from '../../base/rights.ts';

/** This many of the latest requests are remembered. */
const MAX_REQUESTS = 50_000;
const MAX_ID_LENGTH = 128;
/** A connection may register this many client ids at a time. */
const MAX_CLIENT_IDS = 16;

export class ReplyOwners {
  /** The connections that have registered each client id, by a heartbeat or a request. The latest comes last. */
  readonly #owners = new Map<string, Map<Channel, Caller>>();
  readonly #idsOf = new WeakMap<Channel, string[]>();
  readonly #requests = new Map<string, { readonly username: string; readonly topic: string }>();

  register(clientId: string, channel: Channel, caller: Caller): void {
    if (!channel.isOpen) return;
    const ids = this.#idsOf.get(channel) ?? this.#watch(channel);
    if (!ids.includes(clientId) && ids.push(clientId) > MAX_CLIENT_IDS)
      removeInner(this.#owners, ids.shift()!, channel);
    this.#owners.getOrInsertComputed(clientId, newMap).set(channel, caller);
  }

  /** The first request with a correlation id counts, since its consumers learn that id. */
  noteRequest(correlationId: string | undefined, { username }: Caller, topic: string): void {
    if (correlationId === undefined || correlationId.length > MAX_ID_LENGTH || this.#requests.has(correlationId)) {
      return;
    }
    this.#requests.set(correlationId, { username, topic });
    if (this.#requests.size > MAX_REQUESTS) this.#requests.delete(this.#requests.keys().next().value!);
  }

  /** Returns the connection, or why the reply must not leave. It is undefined if no user has registered the client id. */
  find(rights: Rights, clientId: string, correlationId = ''): Channel | string | undefined {
    const request = this.#requests.get(correlationId);
    const all = [...(this.#owners.get(clientId) ?? [])];
    if (all.length === 0) return undefined;
    const owners = all.filter(
      ([, caller]) =>
        caller.username === (request?.username ?? caller.username) && rights.mayPublish(caller, request?.topic),
    );
    if (owners.length === 0) return 'its user has not sent the request, or has lost the right to';
    // The request may have gone to another broker.
    if (owners.some(([, { username }]) => username !== owners[0]![1].username)) {
      return 'several users have that client id';
    }
    return owners.at(-1)![0];
  }

  #watch(channel: Channel): string[] {
    const ids: string[] = [];
    this.#idsOf.set(channel, ids);
    channel.onClose(() => {
      for (const id of ids) removeInner(this.#owners, id, channel);
    });
    return ids;
  }
}
