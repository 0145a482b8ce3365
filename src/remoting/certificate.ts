// Makes a self-signed certificate for servers that have none. RocketMQ's clients accept any issuer by default, but the
// gRPC client for C++ compares the name, so the certificate is for `localhost`, as RocketMQ's is.
// node:crypto makes the key and the signature; the certificate around them is a few nested lists in DER (RFC 5280).
// The package selfsigned is no substitute: it brings 7 MB of packages, one of which changes the global Reflect.

import { generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto';

export interface KeyAndCertificate {
  /** The key and the certificate are PEM texts. */
  readonly key: string;
  readonly cert: string;
}

const INTEGER = 0x02;
const BIT_STRING = 0x03;
const OCTET_STRING = 0x04;
const OID = 0x06;
const UTF8 = 0x0c;
const SEQUENCE = 0x30;
const SET = 0x31;
const UTC_TIME = 0x17;
const EXPLICIT_0 = 0xa0;
const EXTENSIONS = 0xa3;
const DNS_NAME = 0x82;
const IP_ADDRESS = 0x87;
/** The object identifiers 2.5.4.3, 2.5.29.17 and 1.2.840.10045.4.3.2. */
const COMMON_NAME = Buffer.from([0x55, 0x04, 0x03]);
const SUBJECT_ALT_NAME = Buffer.from([0x55, 0x1d, 0x11]);
const ECDSA_SHA256 = Buffer.from([0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, 0x02]);
const VERSION_3 = 2;
const VALID_YEARS = 10;

/** Returns a certificate that is valid for ten years, from the day before `nowMs`. */
export function selfSignedCertificate(nowMs: number): KeyAndCertificate {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const name = der(SEQUENCE, der(SET, der(SEQUENCE, der(OID, COMMON_NAME), der(UTF8, Buffer.from('gantry')))));
  const algorithm = der(SEQUENCE, der(OID, ECDSA_SHA256));
  // A serial number must be positive and have no leading zero byte, so its first two bits are set to 01.
  const serial = randomBytes(16);
  serial[0] = (serial[0]! & 0x7f) | 0x40;
  const day = 86_400_000;
  // Clients ignore the common name of a certificate that has such a list, so the list repeats it.
  const hosts = der(
    SEQUENCE,
    der(DNS_NAME, Buffer.from('localhost')),
    der(DNS_NAME, Buffer.from('gantry')),
    der(IP_ADDRESS, Buffer.from([127, 0, 0, 1])),
    der(IP_ADDRESS, Buffer.alloc(15), Buffer.from([1])),
  );
  const content = der(
    SEQUENCE,
    der(EXPLICIT_0, der(INTEGER, Buffer.from([VERSION_3]))),
    der(INTEGER, serial),
    algorithm,
    name,
    der(SEQUENCE, time(nowMs - day), time(nowMs + VALID_YEARS * 365 * day)),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(EXTENSIONS, der(SEQUENCE, der(SEQUENCE, der(OID, SUBJECT_ALT_NAME), der(OCTET_STRING, hosts)))),
  );
  const cert = der(SEQUENCE, content, algorithm, bits(sign('sha256', content, privateKey)));
  return {
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
    cert: new X509Certificate(cert).toString(),
  };
}

function bits(bytes: Buffer): Buffer {
  return der(BIT_STRING, Buffer.from([0]), bytes);
}

/** Encodes a time with a year of two digits, as certificates do until 2049. */
function time(ms: number): Buffer {
  const text = new Date(ms)
    .toISOString()
    .slice(2)
    .replace(/[-:T]|\.\d+/g, '');
  return der(UTC_TIME, Buffer.from(text));
}

/** Encodes one DER value: its tag, its length and its content. */
function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const head =
    length < 0x80 ? [tag, length] : length < 0x100 ? [tag, 0x81, length] : [tag, 0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from(head), content]);
}
