// Renders the runbooks as a page of the dashboard, so that its links to them work without the internet.

import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { Marked } from 'marked';

const FOLDER = 'docs/operate';

export function runbooksPage(): string {
  const marked = new Marked({
    renderer: {
      heading({ depth, text, tokens }) {
        const id = text
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-');
        return `<h${depth} id="${id}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
      },
      // The dashboard serves no other page of the manual, so a link to one becomes its path in the package.
      link({ href, tokens }) {
        if (/^(#|https:)/.test(href)) return false;
        return `${this.parser.parseInline(tokens)} <span class="muted">(${posix.join(FOLDER, href)})</span>`;
      },
    },
  });
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Runbooks · Gantry</title>
<link rel="stylesheet" href="style.css">
<article class="manual">${marked.parse(readFileSync(`${FOLDER}/runbooks.md`, 'utf8'), { async: false })}</article>
</html>
`;
}
