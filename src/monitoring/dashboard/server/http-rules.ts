// Keeps other web sites away from the API, and limits what a request may hold.

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isJsonObject } from '../../../common/index.ts';
import { isLoopback } from '../../../remoting/index.ts';
import { Input, Refusal } from './input.ts';

export const SAFE_HEADERS = {
  'content-security-policy':
    "default-src 'self'; img-src data:; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
} as const;

/** Another site can point its own name at this address (DNS rebinding), so only known names are served. */
export function checkHost(headers: IncomingHttpHeaders, names: readonly string[]): void {
  const name = hostNameOf(headers);
  if (isIP(name) !== 0 || name === 'localhost' || names.some((known) => known.toLowerCase() === name)) return;
  throw new Refusal(
    403,
    'This host name is not allowed. Use the IP address, or add the name to gantryDashboardHostNames.',
  );
}

function hostNameOf({ host = '' }: IncomingHttpHeaders): string {
  return host
    .toLowerCase()
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1');
}

/** A reverse proxy on this machine connects from the loopback too. It passes on another name, or says that it forwards. */
export function isLocal({ headers, socket }: IncomingMessage): boolean {
  const name = hostNameOf(headers);
  const isForwarded = ['forwarded', 'x-forwarded-for', 'x-real-ip'].some((header) => header in headers);
  return isLoopback(socket.remoteAddress ?? '') && !isForwarded && (name === 'localhost' || isLoopback(name));
}

/**
 * Refuses requests from other sites. Browsers send Sec-Fetch-Site only over HTTPS and to localhost, so Origin is
 * checked otherwise. Programs send neither header.
 */
export function checkOrigin({ host, origin, 'sec-fetch-site': site }: IncomingHttpHeaders): void {
  const isOwn =
    site === undefined
      ? [undefined, `http://${host}`, `https://${host}`].includes(origin)
      : site === 'same-origin' || site === 'none';
  if (!isOwn) throw new Refusal(403, 'Requests from other sites are refused.');
}

export async function readJson(request: IncomingMessage, maxBytes: number): Promise<Input> {
  const { 'content-type': type = '', 'content-length': length } = request.headers;
  if (!/^application\/json\s*(;|$)/i.test(type)) throw new Refusal(415, 'The Content-Type must be application/json.');
  if (length === undefined) throw new Refusal(411, 'The request needs a Content-Length.');
  if (Number(length) > maxBytes) throw new Refusal(413, `The request may have at most ${maxBytes} bytes.`);
  const json: unknown = await request
    .toArray()
    .then((chunks) => JSON.parse(Buffer.concat(chunks).toString()))
    .catch(() => null);
  if (!isJsonObject(json)) throw new Refusal(400, 'The request must be a JSON object.');
  return new Input(Object.entries(json));
}
