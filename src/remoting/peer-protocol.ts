// Refuses a Gantry that is too old to work with this one. Such a peer ignores the fields that it does not know, and would
// for example change all jobs of a group instead of the selected ones.
//
// Each of Gantry's own requests carries its sender's protocol number, which the server checks. An older server checks
// nothing, so the sender first asks for the server's number, once for each connection. Either way the newer side refuses.

import { attempt, BUILD, type Build, GantryError, parseJson } from '../common/index.ts';
import { BrokerError } from './broker-error.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import { isProbeCode, PROBE_FIELDS } from './link-watch.ts';
import { requestCodes, requestName, requestRow } from './request-table.ts';
import type { Channel, ExtFields, RemotingResponse, Request } from './types.ts';
import { ignoresRefusal, isAnswerBefore011, isRequestBefore011 } from './unnumbered-peers.ts';

const PROTOCOL_FIELD = 'gantryProtocol';
/** These fields are added to each of Gantry's own requests, and to the answer to a probe. */
export const PROTOCOL_FIELDS: ExtFields = { [PROTOCOL_FIELD]: BUILD.protocol };
/** The previous release. Each side of a connection may be this old. */
const OLDEST = { protocol: 11, version: '0.11.0' };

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
  const { header } = request;
  const isNumbered = header.get(PROTOCOL_FIELD) !== undefined;
  if (isNumbered ? header.int(PROTOCOL_FIELD) >= OLDEST.protocol : !isRequestBefore011(request)) return;
  const error = tooOld('the sender of this request', undefined);
  if (!isNumbered && ignoresRefusal(request.code)) request.channel.close(error.message);
  throw error;
}

/**
 * Checks the `build` of a broker's report. Releases up to 0.11.0 have no protocol number, and their store format counts
 * as one. Those before 0.4.0 name no build.
 * @throws GantryError RESPONSE if the broker is too old
 */
export function expectCurrentBuild(address: string, build: Partial<Build> = {}): void {
  if ((build.protocol ?? build.storeFormat ?? 0) < OLDEST.protocol) throw tooOld(address, build.version);
}

export interface OwnRequest {
  readonly code: number;
  readonly ext: ExtFields | null;
  readonly body: Uint8Array | null;
}

/** Sends Gantry's own requests, but only to servers that understand them. */
export class OwnRequests {
  /**
   * The servers of these connections were not found to be too old. Such a server is a Gantry that is new enough, a
   * Gantry that has not told its version, or RocketMQ, which refuses the requests itself.
   */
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
    if (isAnswerBefore011(code, ext, answer)) throw tooOld(address, undefined);
    // Callers that allow for RocketMQ's refusals must not go on after this one.
    if (answer.code === ResponseCode.VERSION_NOT_SUPPORTED) throw new BrokerError(requestName(code)!, address, answer);
    return answer;
  }
}

/**
 * Name servers and controllers are not checked, because only a broker has a report that tells its version. Forwarded
 * requests are not checked either: waiting for the check could reorder them, and the handover has checked their broker.
 */
function needsCheck(code: number): boolean {
  return requestRow(code).kind !== 'registry' && code !== RequestCode.GANTRY_FORWARD;
}

async function expectCurrentServer(channel: Channel, address: string, leftMs: () => number): Promise<void> {
  const probed = await channel.invoke(RequestCode.GANTRY_IS_RELAYING, PROBE_FIELDS, null, leftMs());
  if (probed.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return;
  const protocol = probed.ext[PROTOCOL_FIELD];
  if (protocol !== undefined) return expectCurrentBuild(address, { protocol: Number(protocol) });
  // No group has an empty name, so the report is about the broker alone.
  const fields = { gantryReport: true, consumerGroup: '' };
  const { body } = await channel.invoke(RequestCode.GET_BROKER_RUNTIME_INFO, fields, null, leftMs());
  // A user without Get on the cluster is refused. Then only the answers can show the broker's age.
  const report = attempt(() => parseJson(body)) as { broker?: { build?: Build } } | undefined;
  if (report?.broker !== undefined) expectCurrentBuild(address, report.broker.build);
}
