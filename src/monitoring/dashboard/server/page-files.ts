// Serves the page's static files from memory, compressed if the browser accepts that.

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { Refusal } from './input.ts';

/** The page's files are in dist/lib/web. This code runs in dist/lib, or in dist/src when it is tested. */
const FOLDER = new URL(import.meta.url.endsWith('/page-files.js') ? '../../../../lib/web/' : 'web/', import.meta.url);
const TYPES = new Map([
  ['index.html', 'text/html'],
  ['runbooks.html', 'text/html'],
  ['app.js', 'text/javascript'],
  ['style.css', 'text/css'],
]);

interface PageFile {
  plain: Buffer;
  zipped: Buffer;
  etag: string;
}

export class PageFiles {
  readonly #loaded = new Map<string, PageFile>();

  async send(path: string, { headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    const name = path.slice(1) || 'index.html';
    const type = TYPES.get(name);
    if (type === undefined) throw new Refusal(404, 'There is no such page.');
    const { plain, zipped, etag } = this.#loaded.get(name) ?? (await this.#load(name));
    const zip = /\bgzip\b/.test(String(headers['accept-encoding']));
    if (zip) response.setHeader('content-encoding', 'gzip');
    response.writeHead(headers['if-none-match'] === etag ? 304 : 200, {
      'content-type': `${type}; charset=utf-8`,
      'cache-control': 'no-cache',
      vary: 'accept-encoding',
      etag,
    });
    response.end(zip ? zipped : plain);
  }

  async #load(name: string): Promise<PageFile> {
    const plain = await readFile(new URL(name, FOLDER));
    const file = {
      plain,
      zipped: await promisify(gzip)(plain),
      etag: `W/"${createHash('sha256').update(plain).digest('base64url')}"`,
    };
    this.#loaded.set(name, file);
    return file;
  }
}
