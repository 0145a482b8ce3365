// Decodes HTTP/2 request headers (HPACK, RFC 7541). Both ends keep the same table of earlier headers, so after a
// client's first call most of its headers are a single byte: an index into that table.
//
//   index    1 … 61             62, 63, …
//            the static table   the headers that the client has added, the newest first, at most 4096 bytes
//
// The first bits of a byte say what follows:
//
//   1iiiiiii                   The header is entry i.
//   01iiiiii [name] value      The name is that of entry i, or a text if i is 0. The header is added to the table.
//   0000iiii, 0001iiii         These have the same form, but the header is not added.
//   001iiiii                   The table gets a new size.
//
// A table entry keeps all that was worked out when its bytes were decoded: its place in WANTED, its string, and whether
// it is valid. So a header that comes as an index costs no decoding, no check and no new string.

import { FieldKind, isValidValue, kindOfName, withField } from './header-rules.ts';
import { ConnectionFault, Fault } from './http2-protocol.ts';
import { decodeHuffman } from './huffman.ts';

/** An invalid header block. Nothing after it on that connection can be decoded. */
class HeaderFault extends ConnectionFault {
  constructor(reason: string) {
    super(Fault.COMPRESSION_ERROR, reason);
  }
}

/** The headers that the proxy reads. The values of others, such as the request id, never become strings. */
const WANTED = [
  ':method',
  ':path',
  'content-type',
  'grpc-encoding',
  'grpc-timeout',
  'authorization',
  'x-mq-client-id',
  'x-mq-client-version',
  'x-mq-date-time',
  'x-mq-language',
  'x-mq-namespace',
  'content-length',
  'te',
] as const;

export type Headers = Readonly<Record<(typeof WANTED)[number], string | undefined>>;

interface Name {
  /** Its index in WANTED, or -1 if the proxy does not read this header. */
  readonly slot: number;
  readonly length: number;
  /** The FieldKind of this name. */
  readonly kind: number;
}

interface Header {
  readonly name: Name;
  readonly value: string;
  /** The kind of its name, or MALFORMED if the value is not allowed. */
  readonly kind: number;
  /** The number of bytes that it takes in the table. */
  readonly bytes: number;
}

/** An entry takes this many bytes in the table besides its texts. */
const ENTRY_BYTES = 32;

/** The static table of RFC 7541, appendix A, written as `name=value` in order from index 1 on. */
const STATIC: readonly Header[] = (
  ':authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https :status=200 :status=204 :status=206 ' +
  ':status=304 :status=400 :status=404 :status=500 accept-charset accept-encoding=gzip,_deflate accept-language accept-ranges accept ' +
  'access-control-allow-origin age allow authorization cache-control content-disposition content-encoding content-language ' +
  'content-length content-location content-range content-type cookie date etag expect expires from host if-match if-modified-since ' +
  'if-none-match if-range if-unmodified-since last-modified link location max-forwards proxy-authenticate proxy-authorization range ' +
  'referer refresh retry-after server set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate'
)
  .split(' ')
  .map((text) => {
    const [name, value = ''] = text.split('=');
    return headerOf(nameOf(name!), value.replace('_', ' '), value.length);
  });

/** The default table size. We never ask for more. */
const TABLE_BYTES = 4096;
/** All headers of a call together may have this many bytes, counted as entries of the table. */
export const MAX_HEADER_BYTES: number = 64 * 1024;
const DECODED = Buffer.allocUnsafeSlow(2 * MAX_HEADER_BYTES);

export class HeaderDecoder {
  /** The FieldKind bits of the last block. */
  fields = 0;
  /** The entries that the client has added, with the newest last. */
  #table: Header[] = [];
  /** Entries before this one are gone. */
  #first = 0;
  #bytes = 0;
  #limit = TABLE_BYTES;
  #block: Buffer = Buffer.alloc(0);
  #at = 0;
  #end = 0;
  /** The length of the last text that was read. */
  #textLength = 0;

  /** Decodes `block[start, end)`, at most MAX_HEADER_BYTES. @throws ConnectionFault */
  decode(block: Buffer, start: number, end: number): Headers {
    this.#block = block;
    this.#at = start;
    this.#end = end;
    const values = new Array<string | undefined>(WANTED.length);
    let total = 0;
    let fields = 0;
    while (this.#at < end) {
      const byte = block[this.#at]!;
      if (byte >= 0x20 && byte < 0x40) {
        if (total > 0) throw new HeaderFault('the size of the header table is changed after a header');
        this.#resize(this.#integer(5));
        continue;
      }
      const { bytes, kind, name, value } = this.#header(byte);
      total += bytes;
      if (total > MAX_HEADER_BYTES) throw new HeaderFault(`more than ${MAX_HEADER_BYTES} bytes of headers`);
      if (name.slot >= 0) values[name.slot] = value;
      fields = withField(fields, kind);
    }
    this.fields = fields;
    return headersOf(values);
  }

  #header(byte: number): Header {
    if (byte >= 0x80) return this.#entry(this.#integer(7));
    const joins = byte >= 0x40;
    const index = this.#integer(joins ? 6 : 4);
    const name = index === 0 ? nameOf(this.#text(true)) : this.#entry(index).name;
    const value = this.#text(name.slot >= 0);
    const header = headerOf(name, value, this.#textLength);
    if (joins) this.#add(header);
    return header;
  }

  #entry(index: number): Header {
    const header =
      index <= STATIC.length ? STATIC[index - 1] : this.#table[this.#table.length - (index - STATIC.length)];
    const isGone = index > STATIC.length && this.#table.length - (index - STATIC.length) < this.#first;
    if (header === undefined || isGone) throw new HeaderFault(`there is no header ${index}`);
    return header;
  }

  #add(header: Header): void {
    this.#bytes += header.bytes;
    this.#table.push(header);
    this.#evict();
  }

  #resize(limit: number): void {
    if (limit > TABLE_BYTES) throw new HeaderFault(`a header table of ${limit} bytes`);
    this.#limit = limit;
    this.#evict();
  }

  #evict(): void {
    while (this.#bytes > this.#limit) this.#bytes -= this.#table[this.#first++]!.bytes;
    if (this.#first < 256) return;
    this.#table = this.#table.slice(this.#first);
    this.#first = 0;
  }

  /** Reads a number that begins in the last `bits` of the next byte. If those are all ones, more bytes follow. */
  #integer(bits: number): number {
    const max = (1 << bits) - 1;
    let value = this.#byte() & max;
    if (value < max) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new HeaderFault('a number is too long');
  }

  /** A text that is not wanted is checked and measured, but does not become a string. */
  #text(isWanted: boolean): string {
    const isHuffman = (this.#block[this.#at] ?? 0) >= 0x80;
    const length = this.#integer(7);
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#end) throw new HeaderFault('a text does not end');
    this.#textLength = isHuffman ? decodeHuffman(this.#block, start, this.#at, DECODED) : length;
    if (this.#textLength < 0) throw new HeaderFault('a text cannot be read');
    if (!isWanted) return '';
    return isHuffman
      ? DECODED.toString('latin1', 0, this.#textLength)
      : this.#block.toString('latin1', start, this.#at);
  }

  #byte(): number {
    if (this.#at >= this.#end) throw new HeaderFault('a header does not end');
    return this.#block[this.#at++]!;
  }
}

function nameOf(text: string): Name {
  return { slot: (WANTED as readonly string[]).indexOf(text), length: text.length, kind: kindOfName(text) };
}

/** `length` is the real length of the value. It is needed because `value` is empty if the header is not wanted. */
function headerOf(name: Name, value: string, length: number): Header {
  const kind = name.slot < 0 || isValidValue(WANTED[name.slot]!, value) ? name.kind : FieldKind.MALFORMED;
  return { name, value, kind, bytes: name.length + length + ENTRY_BYTES };
}

/** `values` are in the order of WANTED. A literal is several times faster than fields set by name. */
function headersOf(values: ReadonlyArray<string | undefined>): Headers {
  return {
    ':method': values[0],
    ':path': values[1],
    'content-type': values[2],
    'grpc-encoding': values[3],
    'grpc-timeout': values[4],
    authorization: values[5],
    'x-mq-client-id': values[6],
    'x-mq-client-version': values[7],
    'x-mq-date-time': values[8],
    'x-mq-language': values[9],
    'x-mq-namespace': values[10],
    'content-length': values[11],
    te: values[12],
  };
}
