// A pull or a pop. It keeps who has asked, because rights and quotas are checked again whenever it runs.

import type { Caller } from '../../../auth/index.ts';
import { MAX_ANSWER_BYTES, type Request, ROOM_BYTES } from '../../../remoting/index.ts';
import { TakenRequest } from './taken-request.ts';

interface Dependencies {
  readonly rights: { callerOf(request: Request): Caller | undefined };
  readonly quotas: { readonly deliveries: { readonly isOn: boolean } };
}

export class ReadRequest extends TakenRequest {
  /** It is undefined without access control. */
  caller: Caller | undefined = undefined;
  /** A proxy names its gRPC client, since all of them share the proxy's connection. */
  #clientId: string | undefined = undefined;
  /** A proxy takes at most this many bytes of messages. It is -1 if the request names no limit. */
  #roomBytes = -1;

  /** The answer takes no further message beyond this size. */
  get maxAnswerBytes(): number {
    return this.#roomBytes < 0 ? MAX_ANSWER_BYTES : Math.min(MAX_ANSWER_BYTES, Math.max(1, this.#roomBytes));
  }

  /** Whether a proxy must find more room before it gets this many bytes. */
  exceedsRoom(bytes: number): boolean {
    return this.#roomBytes >= 0 && bytes > this.#roomBytes;
  }

  /** Tells the consumers that share a quota apart. */
  get member(): string {
    return this.#clientId ?? this.channel.remoteAddress;
  }

  identify(request: Request, { quotas, rights }: Dependencies): void {
    this.caller = rights.callerOf(request);
    this.#roomBytes = request.header.intOr(ROOM_BYTES, -1);
    if (quotas.deliveries.isOn) this.#clientId = request.header.get('gantryClientId')?.slice(0, 256);
  }
}
