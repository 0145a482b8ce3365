// Lets the brokers of a group fetch bytes of the log and of kept files from each other. Any of them may ask and any
// may answer, whatever its role. The request goes to the clients' port, so it is signed and guarded like all others:
// under ACL it needs Update on the cluster. docs/formats/replication.md describes it.

import { GantryError } from '../../../../common/index.ts';
import { type Invoke, type Request, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { LogSource, MessageStore } from '../../../../store/index.ts';
import { answerLater, type HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import { PeerBroker } from '../role/peer-broker.ts';

/** One answer holds at most MAX_RANGE_BYTES, and at most MAX_READS answers are prepared at the same time. */
export const MAX_RANGE_BYTES: number = 1024 * 1024;
const MAX_READS = 8;
const TIMEOUT_MS = 3000;

type Read = (request: Request, offset: number, length: number) => Promise<Uint8Array> | undefined;

export function registerLogRange(registry: HandlerRegistry, store: Pick<MessageStore, 'kept' | 'replication'>): void {
  let reads = 0;
  const serve = (readRange: Read) => (request: Request) => {
    const [offset, length] = ['offset', 'length'].map((name) => wholeNumber(request.header.get(name)));
    if (offset === undefined || length === undefined) {
      return request.respond(ResponseCode.SYSTEM_ERROR, 'offset and length must be whole numbers from 0 on');
    }
    if (reads >= MAX_READS) return request.respond(ResponseCode.SYSTEM_BUSY, `${MAX_READS} ranges are being read`);
    const read = readRange(request, offset, Math.min(length, MAX_RANGE_BYTES));
    if (read === undefined) return request.respond(ResponseCode.SYSTEM_ERROR, 'its self-repair is off');
    reads++;
    answerLater(request, async (responder) => {
      responder.respond(ResponseCode.SUCCESS, null, null, await read.finally(() => reads--));
    });
  };
  const ofLog: Read = (_, offset, length) => store.replication.readForRepair(offset, length);
  const ofKept: Read = ({ header }, offset, length) => store.kept.readBytes(header.required('name'), offset, length);
  registry.register(RequestCode.GANTRY_GET_LOG_RANGE, serve(ofLog));
  registry.register(RequestCode.GANTRY_GET_KEPT_RANGE, serve(ofKept));
}

export function replicaSource(invoke: Invoke, address: string): LogSource {
  const peer = new PeerBroker(invoke, address);
  return {
    name: `the replica ${address}`,
    async read(offset, length) {
      const bytes = await peer.ifKnown('GANTRY_GET_LOG_RANGE', { offset, length }, TIMEOUT_MS);
      if (bytes !== undefined) return bytes;
      throw new GantryError('RESPONSE', 'it is a Java broker');
    },
    readKept: (name, offset, length) => peer.readKept(name, offset, length, TIMEOUT_MS),
  };
}

function wholeNumber(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : undefined;
}
