// Says in plain words why a TLS connection to a server has failed. OpenSSL's own code stays in the text, for searches.

import type { Socket } from 'node:net';

/** The causes, each with a pattern for the codes that Node gives them. The first match wins. */
const CAUSES: ReadonlyArray<readonly [RegExp, string]> = [
  [
    /^(UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|(DEPTH_ZERO_)?SELF_SIGNED_CERT|CERT_(UNTRUSTED|SIGNATURE_FAILURE)|INVALID_CA)/,
    "the server's certificate is not trusted; name its authority in GANTRY_TLS_CA or tls.ca, or on a server in tls.client.trustCertPath",
  ],
  [/^CERT_HAS_EXPIRED/, "the server's certificate has expired"],
  [/^CERT_NOT_YET_VALID/, "the server's certificate is not valid yet; check the clocks"],
  [
    /^ERR_TLS_CERT_ALTNAME_INVALID/,
    "the server's certificate is made out to another host name; add this host to it, or name what it has in GANTRY_TLS_SERVER_NAME or tls.servername",
  ],
  [/^(CERT_|INVALID_PURPOSE)/, "the server's certificate is refused"],
  [
    /ALERT_CERTIFICATE_REQUIRED/,
    'the server asks for a client certificate; name one in GANTRY_TLS_CERT and GANTRY_TLS_KEY, in tls.cert and tls.key, or on a server in tls.client.certPath',
  ],
  [/ALERT_(UNKNOWN_CA|\w*CERTIFICATE)/, 'the server does not accept the client certificate'],
  [/ALERT_PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL/, 'client and server have no version of TLS in common'],
  [/ALERT_HANDSHAKE_FAILURE/, 'the server asks for a client certificate, or has no cipher in common with this client'],
  [/WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/, 'the server does not speak TLS on this port'],
];

/**
 * Returns the reason for an error on a connection that this side has opened. It explains a TLS failure; otherwise it is
 * the system's error code.
 */
export function failureText(error: Error & { code?: string | undefined }): string {
  const { code = '', message } = error;
  // If a write meets the failure, the code is only EPROTO, and OpenSSL's reason is part of the message.
  const name = code === 'EPROTO' ? message.toUpperCase().replaceAll(' ', '_') : code;
  const cause = CAUSES.find(([pattern]) => pattern.test(name))?.[1];
  if (cause !== undefined) return `the TLS handshake failed: ${cause} (${code})`;
  if (code.startsWith('ERR_SSL_')) return `the TLS handshake failed (${code})`;
  if (!message.includes('before secure TLS connection was established')) return code || message;
  return `the TLS handshake failed: the server closed the connection; it may have TLS turned off, or refuse the client certificate (${code})`;
}

/**
 * Returns why a TLS connection has ended before the server's first answer, or undefined for any other connection. In
 * TLS 1.3 a server checks the client's certificate only after the client has finished its side of the handshake, and
 * Node's servers then close the connection without an alert.
 */
export function earlyCloseText(socket: Socket, error: Error | undefined): string | undefined {
  if (!('encrypted' in socket) || socket.bytesRead > 0) return undefined;
  const text = error === undefined ? '' : failureText(error);
  if (text.includes('TLS')) return text;
  return 'nothing came after the TLS handshake, so the server may not trust the client certificate; its log says why';
}
