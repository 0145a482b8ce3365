/** Saves data as a file, under a name and a type that neither a browser nor a spreadsheet will run. */
export function saveAs(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name.replace(/[^\w.-]/g, '_') }).click();
  URL.revokeObjectURL(href);
}
