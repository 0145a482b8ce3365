// Decodes HTTP/2 request headers (HPACK, RFC 7541). Most are indexes into a table of earlier headers.
//
//   1iiiiiii                   header i of the tables
//   01iiiiii [name] value      name i or a text; the header joins the table
//   0000iiii, 0001iiii         the same, and it does not join
//   001iiiii                   the table's new size

import { decodeHuffman } from './huffman.ts';

/** An invalid header block. Nothing after it on that connection can be decoded. */
export class HeaderFault extends Error {}

export type Headers = Record<string, string>;

interface Header {
  readonly name: string;
  readonly value: string;
}

/** RFC 7541, appendix A: `name=value`, in order from 1 on. */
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
    return { name: name!, value: value.replace('_', ' ') };
  });

/** The default table size. We never ask for more. */
const TABLE_BYTES = 4096;
/** What an entry counts beside its texts. */
const ENTRY_BYTES = 32;
/** Of all headers of a call, so counted. */
export const MOST_HEADER_BYTES: number = 64 * 1024;

export class HeaderDecoder {
  /** The newest last. */
  #table: Header[] = [];
  /** Entries before this one are gone. */
  #first = 0;
  #bytes = 0;
  #limit = TABLE_BYTES;
  #block: Buffer = Buffer.alloc(0);
  #at = 0;

  /** @throws HeaderFault */
  decode(block: Buffer): Headers {
    this.#block = block;
    this.#at = 0;
    const headers: Headers = Object.create(null);
    let total = 0;
    while (this.#at < block.length) {
      const byte = block[this.#at]!;
      if (byte >= 0x20 && byte < 0x40) {
        this.#resize(this.#integer(5));
        continue;
      }
      const { name, value } = this.#header(byte);
      total += name.length + value.length + ENTRY_BYTES;
      if (total > MOST_HEADER_BYTES) throw new HeaderFault(`more than ${MOST_HEADER_BYTES} bytes of headers`);
      headers[name] = value;
    }
    return headers;
  }

  #header(byte: number): Header {
    if (byte >= 0x80) return this.#entry(this.#integer(7));
    const joins = byte >= 0x40;
    const index = this.#integer(joins ? 6 : 4);
    const name = index === 0 ? this.#text() : this.#entry(index).name;
    const header = { name, value: this.#text() };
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
    this.#bytes += header.name.length + header.value.length + ENTRY_BYTES;
    this.#table.push(header);
    this.#evict();
  }

  #resize(limit: number): void {
    if (limit > TABLE_BYTES) throw new HeaderFault(`a header table of ${limit} bytes`);
    this.#limit = limit;
    this.#evict();
  }

  #evict(): void {
    while (this.#bytes > this.#limit) {
      const { name, value } = this.#table[this.#first++]!;
      this.#bytes -= name.length + value.length + ENTRY_BYTES;
    }
    if (this.#first < 256) return;
    this.#table = this.#table.slice(this.#first);
    this.#first = 0;
  }

  /** A number whose first bits are the last `bits` of the next byte. */
  #integer(bits: number): number {
    const most = (1 << bits) - 1;
    let value = this.#byte() & most;
    if (value < most) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new HeaderFault('a number is too long');
  }

  #text(): string {
    const isHuffman = (this.#block[this.#at] ?? 0) >= 0x80;
    const length = this.#integer(7);
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#block.length) throw new HeaderFault('a text does not end');
    if (!isHuffman) return this.#block.toString('latin1', start, this.#at);
    const text = decodeHuffman(this.#block, start, this.#at);
    if (text === undefined) throw new HeaderFault('a text cannot be read');
    return text;
  }

  #byte(): number {
    const byte = this.#block[this.#at++];
    if (byte === undefined) throw new HeaderFault('a header does not end');
    return byte;
  }
}
