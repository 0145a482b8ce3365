export { Progress } from './progress.ts';
export { StatusLines } from './status-lines.ts';
export { type Column, facts, table } from './table.ts';
export { cutText, paint, print, printJson, type Style, safeText } from './text.ts';
