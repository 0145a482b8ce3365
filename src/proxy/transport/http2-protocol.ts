// Defines the numbers of HTTP/2 (RFC 9113), and the limits that we announce.

export const PREFACE: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
/** The head before a frame's payload has this many bytes. */
export const FRAME_HEAD = 9;
/** Every peer must take frames of this size. */
export const DEFAULT_FRAME_BYTES = 16_384;

export const DEFAULT_WINDOW = 65_535;
export const MAX_WINDOW: number = 2 ** 31 - 1;

/** The longest frame that we read or write. */
export const MAX_FRAME_BYTES: number = 64 * 1024;
/** A client may send this many bytes on a new call, and on the whole connection, before it hears from us. */
export const CALL_WINDOW: number = 128 * 1024;
export const CONNECTION_WINDOW: number = 16 * 1024 * 1024;

export const FrameType = {
  DATA: 0,
  HEADERS: 1,
  PRIORITY: 2,
  RST_STREAM: 3,
  SETTINGS: 4,
  PUSH_PROMISE: 5,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const;

export const Flag = { ACK: 1, END_STREAM: 1, END_HEADERS: 4, PADDED: 8, PRIORITY: 0x20 } as const;

export const SETTING = {
  HEADER_TABLE_SIZE: 1,
  ENABLE_PUSH: 2,
  MAX_CONCURRENT_STREAMS: 3,
  INITIAL_WINDOW_SIZE: 4,
  MAX_FRAME_SIZE: 5,
  MAX_HEADER_LIST_SIZE: 6,
} as const;

export const Fault = {
  NO_ERROR: 0,
  PROTOCOL_ERROR: 1,
  FLOW_CONTROL_ERROR: 3,
  STREAM_CLOSED: 5,
  FRAME_SIZE_ERROR: 6,
  REFUSED_STREAM: 7,
  COMPRESSION_ERROR: 9,
  ENHANCE_YOUR_CALM: 11,
} as const;

/** A mistake of the peer that ends its connection. */
export class ConnectionFault extends Error {
  /** The GOAWAY frame carries this code, which is one of `Fault`. */
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}
