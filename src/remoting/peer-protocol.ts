// Refuses a Gantry that is too old to work with this one. Such a peer ignores the fields that it does not know, and would
// for example change all jobs of a group instead of the selected ones.
//
// Each of Gantry's own requests carries its sender's protocol number, which the server checks. An older server checks
// nothing, so the sender first asks for the server's number, once for each connection. Either way the newer side refuses.

import { BUILD, type Build, GantryError } from '../common/index.ts';
import { BrokerError } from './broker-error.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import { isProbeCode, PROBE_FIELDS } from './link-watch.ts';
import { requestCodes, requestName, requestRow } from './request-table.ts';
import type { Channel, ExtFields, RemotingResponse, Request } from './types.ts';

const PROTOCOL_FIELD = 'gantryProtocol';
/** These fields are added to each of Gantry's own requests, and to the answer to a probe. */
export const PROTOCOL_FIELDS: ExtFields = { [PROTOCOL_FIELD]: BUILD.protocol };
/** The previous release. Each side of a connection may be this old. */
const OLDEST = { protocol: 12, version: '0.12.0' };

/** The probe and sends are left out, because producers and consumers send them to brokers of any release. */
const OWN_CODES: ReadonlySet<number> = new Set(
  requestCodes(({ kind }) => kind !== 'send').filter(
    (code) => requestName(code)!.startsWith('GANTRY_') && !isProbeCode(code),
  ),
);

export function isOwnRequest(code: number): boolean {
  return OWN_CODES.has(code);
}

function tooOld(peer: string, version: string | undefined): GantryError {
  const runs = version === undefined ? `a Gantry before ${OLDEST.version}` : `Gantry ${version}`;
  return new GantryError(
    'RESPONSE',
    `${peer} runs ${runs}, and this version works only with ${OLDEST.version} or later; upgrade one release at a time`,
    { responseCode: ResponseCode.VERSION_NOT_SUPPORTED },
  );
}

/** Tells whether a request has failed because one side is too old for the other. */
export function isVersionRefusal(error: unknown): boolean {
  return error instanceof GantryError && error.responseCode === ResponseCode.VERSION_NOT_SUPPORTED;
}

/** Checks the sender of one of Gantry's own requests. @throws GantryError RESPONSE if it is too old */
export function expectCurrentSender(request: Request): void {
  const protocol = request.header.intOr(PROTOCOL_FIELD, 0);
  if (protocol >= OLDEST.protocol) return;
  const error = tooOld('the sender of this request', undefined);
  // A release without a number takes any refusal of this request for "no dead letter is settled", and would replay
  // those that an operator has dropped. Only a closed connection stops it.
  if (protocol === 0 && request.code === RequestCode.GANTRY_GET_REPLAY_TARGET) request.channel.close(error.message);
  throw error;
}

/**
 * Checks the `build` of a broker's report. A broker that names no protocol number is too old.
 * @throws GantryError RESPONSE if the broker is too old
 */
export function expectCurrentBuild(address: string, build: Partial<Build> = {}): void {
  if ((build.protocol ?? 0) < OLDEST.protocol) throw tooOld(address, build.version);
}

export interface OwnRequest {
  readonly code: number;
  readonly ext: ExtFields | null;
  readonly body: Uint8Array | null;
}

/** Sends Gantry's own requests, but only to servers that understand them. */
export class OwnRequests {
  /** The server of each of these connections is a Gantry that is new enough, or RocketMQ, which refuses the requests. */
  readonly #checked = new WeakSet<Channel>();

  /**
   * Sends a request to the server at `address`. `leftMs` returns the time that it may still take.
   * @throws GantryError RESPONSE if either side is too old for the other; as `Channel.invoke`
   */
  async invoke(
    channel: Channel,
    address: string,
    { code, ext, body }: OwnRequest,
    leftMs: () => number,
  ): Promise<RemotingResponse> {
    if (needsCheck(code) && !this.#checked.has(channel)) {
      await expectCurrentServer(channel, address, leftMs);
      this.#checked.add(channel);
    }
    const answer = await channel.invoke(code, { ...ext, ...PROTOCOL_FIELDS }, body, leftMs());
    // Callers that allow for RocketMQ's refusals must not go on after this one.
    if (answer.code === ResponseCode.VERSION_NOT_SUPPORTED) throw new BrokerError(requestName(code)!, address, answer);
    return answer;
  }
}

/**
 * Name servers and controllers are not checked, because they get only the list of super users. Forwarded requests are
 * not checked either: waiting for the check could reorder them, and the handover has checked their broker.
 */
function needsCheck(code: number): boolean {
  return requestRow(code).kind !== 'registry' && code !== RequestCode.GANTRY_FORWARD;
}

async function expectCurrentServer(channel: Channel, address: string, leftMs: () => number): Promise<void> {
  const probed = await channel.invoke(RequestCode.GANTRY_IS_RELAYING, PROBE_FIELDS, null, leftMs());
  // Gantry answers a probe before it checks any permission, so a server that refuses it is RocketMQ.
  if (probed.code !== ResponseCode.SUCCESS) return;
  expectCurrentBuild(address, { protocol: Number(probed.ext[PROTOCOL_FIELD] ?? 0) });
}
