// Helps the calls that write their responses by hand, for speed. Field numbers are those of protocol/definition.ts.

import { Code } from '../protocol/codes.ts';
import { OK, status } from '../protocol/proxy-error.ts';
import { Text } from '../protocol/text.ts';
import type { Status } from '../protocol/types.ts';
import { WireWriter } from '../protocol/wire-writer.ts';
import type { GrpcCall } from '../transport/grpc-call.ts';

/** The status of a call whose messages are dropped, because answers to other clients have used up the memory. */
export const NO_MEMORY: Status = status(Code.TOO_MANY_REQUESTS, 'the proxy has no memory for the messages now');

const OUT = new WireWriter();
const OK_TEXT = Text.of(OK.message);

/**
 * Returns the writer that all answers share. No broker may be called between this and `endAnswer`, because the broker
 * of this process could answer another call synchronously, and so overwrite the writer.
 */
export function beginAnswer(): WireWriter {
  return OUT.clear();
}

export function endAnswer(call: GrpcCall, out: WireWriter): void {
  call.endWith(out.bytes, out.length);
  out.clear();
}

/** Begins an answer with a response that has only a status. That is field 1 in all responses. */
export function beginWithStatus(status: Status): WireWriter {
  const out = beginAnswer();
  const start = out.beginMessage();
  writeStatus(out, 1, status);
  out.endMessage(start);
  return out;
}

export function writeStatus(out: WireWriter, field: number, status: Status): void {
  const start = out.begin(field);
  out.int(1, status.code);
  if (status === OK) out.text(2, OK_TEXT);
  else out.string(2, status.message);
  out.end(start);
}

/** What became of one message of a request. */
export interface ResultEntry {
  readonly status: Status;
  writeTo(out: WireWriter): void;
}

/** The response to SendMessage or AckMessage. It is sent when the last of its entries is settled. */
export class EntriesAnswer {
  readonly call: GrpcCall;
  readonly count: number;
  readonly entries: ResultEntry[];
  #settled = 0;

  constructor(call: GrpcCall, count: number) {
    this.call = call;
    this.count = count;
    this.entries = new Array(count);
  }

  /** Sets the result of one entry. If `overall` is given, it becomes the status of the whole response. */
  settle(index: number, entry: ResultEntry, overall?: Status): void {
    this.entries[index] = entry;
    if (++this.#settled < this.count) return;
    const out = beginAnswer();
    const response = out.beginMessage();
    writeStatus(out, 1, overall ?? this.#commonStatus());
    for (const one of this.entries) {
      const start = out.begin(2);
      one.writeTo(out);
      out.end(start);
    }
    out.endMessage(response);
    endAnswer(this.call, out);
  }

  #commonStatus(): Status {
    const { code } = this.entries[0]!.status;
    for (const entry of this.entries) if (entry.status.code !== code) return status(Code.MULTIPLE_RESULTS);
    return code === Code.OK ? OK : status(code);
  }
}
