/** Code that makes a Node process find no /proc, as on macOS and Windows. */
export const HIDE_PROC = `{
  const fs = require('node:fs');
  const read = fs.readFileSync;
  fs.readFileSync = (path, ...rest) => read(String(path).startsWith('/proc/') ? '/no' + path : path, ...rest);
  require('node:module').syncBuiltinESMExports();
}`;
