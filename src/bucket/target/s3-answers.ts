// Reads what an S3 server answers: the XML of a listing, and what an error means for the caller.

import { XMLParser } from 'fast-xml-parser';
import { attempt, isRecord } from '../../common/index.ts';
import type { BucketFault, ListedObject } from './bucket.ts';
import type { HttpAnswer } from './http-exchange.ts';

export interface S3Failure {
  readonly fault: BucketFault;
  /** S3's name for the error. It is empty if the answer has none. */
  readonly code: string;
  readonly text: string;
  readonly isAboutCredentials: boolean;
}

const parser = new XMLParser({
  parseTagValue: false,
  removeNSPrefix: true,
  // This also decodes characters that are given by their number. MinIO writes an apostrophe as `&#39;`.
  htmlEntities: true,
  isArray: (name) => name === 'Contents',
});

const FULL = /Quota|StorageFull|InsufficientStorage|CapExceeded/i;
const TRY_LATER = /^(RequestTimeout|ConditionalRequestConflict|OperationAborted|SlowDown|IncompleteBody|BadDigest)$/;
/** Matches what servers in Go, and nginx, answer to plain HTTP on a port for TLS. Neither answers in S3's XML. */
const WANTS_TLS = /HTTP request (to an|was sent to) HTTPS/;
const MAX_MESSAGE_LENGTH = 200;

/** Returns the element `root`, or undefined if the body is not such XML. S3 never declares entities of its own. */
function elementOf(body: Buffer, root: string): Record<string, unknown> | undefined {
  const text = body.toString();
  if (text.includes('<!DOCTYPE') || !text.trimEnd().endsWith(`${root}>`)) return undefined;
  return attempt(() => {
    const element: unknown = parser.parse(text)[root];
    return isRecord(element) ? element : undefined;
  });
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

/** Returns a server's text as one short line. Each of `secrets` is masked wherever the text repeats it. */
export function quoted(value: unknown, secrets: readonly string[] = []): string {
  return secrets
    .reduce((text, secret) => text.replaceAll(secret, '***'), textOf(value))
    .replace(/\p{Cc}+/gu, ' ')
    .slice(0, MAX_MESSAGE_LENGTH)
    .replace(/\.$/, '');
}

/** Describes an error answer, without any of `secrets`. */
export function failureOf({ status, headers, body }: HttpAnswer, secrets: readonly string[]): S3Failure {
  const error = elementOf(body, 'Error');
  const said = (value: unknown): string => quoted(value, secrets);
  const code = said(error?.['Code']);
  const message = said(error?.['Message']);
  const region = said(headers['x-amz-bucket-region'] ?? error?.['Region']);
  const isMisplaced = status < 400 || code === 'AuthorizationHeaderMalformed';
  const parts = [`HTTP ${status}`, code && ` ${code}`, message && ` (${message})`];
  if (isMisplaced && region !== '') parts.push(`; the bucket is in the region ${region}`);
  if (code === 'RequestTimeTooSkewed') parts.push("; set this machine's clock");
  if (status === 400 && WANTS_TLS.test(body.toString())) parts.push('; the endpoint must begin with https://');
  const fault = faultOfAnswer(status, code);
  const isAboutCredentials = fault === 'refusing' && (status === 401 || status === 403 || code.includes('Token'));
  return { fault, code, text: parts.join(''), isAboutCredentials };
}

/** A bare 404 may come from a proxy or from the wrong server, so an object is missing only with the code NoSuchKey. */
function faultOfAnswer(status: number, code: string): BucketFault {
  if (code === 'NoSuchKey') return 'missing';
  if (status === 507 || FULL.test(code)) return 'full';
  if (status === 408 || status === 429 || TRY_LATER.test(code)) return 'away';
  return status >= 500 && status !== 501 ? 'away' : 'refusing';
}

export interface S3Page {
  readonly objects: readonly ListedObject[];
  /** The parameter that asks for the next page, with its value. It is undefined on the last page. */
  readonly next: readonly [parameter: 'continuation-token' | 'marker', value: string] | undefined;
}

/**
 * Reads both versions of the listing. Returns undefined unless the body is a whole page, since a partial listing would
 * make objects seem absent.
 */
export function listPageOf(body: Buffer, prefix: string): S3Page | undefined {
  const result = elementOf(body, 'ListBucketResult');
  if (result === undefined) return undefined;
  const objects = [];
  let last = '';
  for (const entry of (result['Contents'] as unknown[] | undefined) ?? []) {
    if (!isRecord(entry)) return undefined;
    const key = textOf(entry['Key']);
    const size = textOf(entry['Size']);
    if (!key.startsWith(prefix) || !/^\d{1,15}$/.test(size)) return undefined;
    last = key;
    // This leaves out the folder markers of web consoles, and hidden files.
    const name = key.slice(prefix.length);
    if (!/(^|\/)(\.|$)/.test(name)) objects.push({ key: name, size: Number(size) });
  }
  if (result['IsTruncated'] !== 'true') return { objects, next: undefined };
  const token = textOf(result['NextContinuationToken']);
  if (token !== '') return { objects, next: ['continuation-token', token] };
  const marker = textOf(result['NextMarker']) || last;
  return marker === '' ? undefined : { objects, next: ['marker', marker] };
}
