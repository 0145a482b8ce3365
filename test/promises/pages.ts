// Reads the user manual of a release.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Package } from './releases.ts';

export const API_FOLDER = 'docs/reference/api';

interface Block {
  /** The page, and the number of the block on it. */
  readonly name: string;
  readonly language: string;
  readonly text: string;
}

export function filesBelow({ root }: Package, folder: string, ending: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => `${folder}/${name.replaceAll('\\', '/')}`)
    .sort();
}

/** Returns the TypeScript and JavaScript of a page. Of an API page, only the first block is a program. */
export function blocksOf(gantry: Package, page: string): Block[] {
  const blocks = Array.from(gantry.read(page).matchAll(/```(ts|js)\n([\s\S]*?)```/g), ([, language, text], i) => ({
    name: `${page} ${i + 1}`,
    language: language!,
    text: text!,
  }));
  return page.startsWith(API_FOLDER) ? blocks.slice(0, 1).filter(({ text }) => text.startsWith('import ')) : blocks;
}

/** Returns the pages for users that have a program. */
export function pagesWithCode(gantry: Package): string[] {
  const pages = filesBelow(gantry, 'docs', '.md').filter((page) => !/^docs\/(design|internals|formats)\//.test(page));
  return ['README.md', 'README.zh-CN.md', ...pages].filter((page) => blocksOf(gantry, page).length > 0);
}
