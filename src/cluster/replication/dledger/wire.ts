// A packet is the JSON body of a remoting frame. For Java, entries are JSON objects with a Base64 body.
// Between two Gantry brokers they are the body itself, and the JSON moves to the header field `gantryPacket`.

import { bufferOf, GantryError, viewOf } from '../../../common/index.ts';
import {
  ENTRY_HEAD_BYTES,
  ENTRY_MAGIC,
  type EntryHead,
  readEntryHead,
  writeEntryHead,
} from '../../../message/index.ts';
import type { Packet } from './protocol.ts';

type JsonEntry = EntryHead & { magic: number; body: string };

const NUMBERS = [
  'term',
  'code',
  'ledgerEndIndex',
  'ledgerEndTerm',
  'commitIndex',
  'beginIndex',
  'endIndex',
  'takeLeadershipLedgerIndex',
  'gantryPreVoteTerm',
  'gantryDiskMs',
  'gantryLogBegin',
] as const;
const TEXTS = ['group', 'localId', 'remoteId', 'leaderId', 'type', 'transferId', 'transfereeId'] as const;

export function encodePacket(
  packet: Packet,
  toGantry: boolean,
): { ext: { gantryPacket: string } | null; body: Uint8Array } {
  const { entries } = packet;
  const fields: Record<string, unknown> = { ...packet, entries: undefined, gantry: true };
  if (entries !== undefined) {
    if (toGantry) return { ext: { gantryPacket: JSON.stringify(fields) }, body: entries };
    const list = entriesToJson(bufferOf(entries));
    if (list.length === 1) fields['entry'] = list[0];
    else fields['batchEntry'] = list;
  }
  return { ext: null, body: Buffer.from(JSON.stringify(fields)) };
}

/** The returned entries may share their memory with `body`. @throws if the input is not a valid packet. */
export function decodePacket(body: Uint8Array, gantryPacket?: string): Packet {
  const packet = JSON.parse(gantryPacket ?? bufferOf(body).toString());
  if (typeof packet !== 'object' || packet === null) throw malformed('the body');
  for (const name of NUMBERS) {
    if (packet[name] !== undefined && !Number.isSafeInteger(packet[name])) throw malformed(name);
  }
  for (const name of TEXTS) if (packet[name] !== undefined && typeof packet[name] !== 'string') throw malformed(name);
  if (gantryPacket !== undefined) packet.entries = body;
  else if (packet.batchEntry?.length > 0) packet.entries = Buffer.concat(packet.batchEntry.map(entryFromJson));
  else packet.entries = packet.entry ? entryFromJson(packet.entry) : undefined;
  return packet;
}

function entriesToJson(bytes: Buffer): JsonEntry[] {
  const view = viewOf(bytes);
  const list: JsonEntry[] = [];
  for (let at = 0; at < bytes.length;) {
    const { index, term, pos, size } = readEntryHead(view, at);
    const body = bytes.toString('base64', at + ENTRY_HEAD_BYTES, at + size);
    list.push({ body, index, magic: ENTRY_MAGIC, pos, size, term });
    at += size;
  }
  return list;
}

function entryFromJson({ body, index, magic, pos, term }: JsonEntry): Buffer {
  const hasNumbers = Number.isSafeInteger(index) && Number.isSafeInteger(term) && Number.isSafeInteger(pos);
  if (typeof body !== 'string' || magic !== ENTRY_MAGIC || !hasNumbers) throw malformed('an entry');
  const bytes = Buffer.allocUnsafe(ENTRY_HEAD_BYTES + Buffer.byteLength(body, 'base64'));
  if (bytes.write(body, ENTRY_HEAD_BYTES, 'base64') < bytes.length - ENTRY_HEAD_BYTES) throw malformed('an entry');
  writeEntryHead(viewOf(bytes), 0, index, term, pos, bytes.length);
  return bytes;
}

function malformed(what: string): GantryError {
  return new GantryError('BODY', `${what} of a DLedger packet is malformed`);
}
