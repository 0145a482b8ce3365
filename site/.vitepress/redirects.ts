// Keeps the addresses of merged pages working. For each former page, moved-pages.json says under "" where the page
// went. A heading is looked for on that page under its old name, unless the file has an entry for the heading.

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import moved from './moved-pages.json';

/** A few of these files still exist as pointers for readers of the repository. The site redirects instead. */
export const MOVED_PAGES: string[] = Object.keys(moved).map((page) => `${page}.md`);

function redirectPage(page: string, headings: Record<string, string>): string {
  const urlOf = (target: string): string => posix.relative(posix.dirname(page), target).replace(/#|$/, '.html$&');
  const urls = Object.fromEntries(Object.entries(headings).map(([heading, target]) => [heading, urlOf(target)]));
  return `<!doctype html>
<meta charset="utf-8">
<title>This page has moved</title>
<script>
  const urls = ${JSON.stringify(urls)};
  location.replace(urls[location.hash.slice(1)] ?? urls[''].split('#')[0] + location.hash);
</script>
<a href="${urls['']}">This page has moved.</a>
`;
}

export function writeRedirects(outDir: string): void {
  for (const [page, headings] of Object.entries(moved)) {
    const file = join(outDir, `${page}.html`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, redirectPage(page, headings));
  }
}
