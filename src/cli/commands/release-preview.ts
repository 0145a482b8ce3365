// Prints the preview that all commands share which give messages up.

import type { ReleasePreview } from '../../client/index.ts';
import { print, safeText } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import { type Cluster, loadOperations } from './cluster-command.ts';

/** Beside JSON, a loss is still named, on stderr. */
export async function printRelease({ options }: Cluster, preview: ReleasePreview): Promise<void> {
  const { releaseLines } = await loadOperations();
  if (!options.json) for (const line of releaseLines(preview)) print(safeText(line));
  else if (preview.losses.length > 0) for (const line of releaseLines(preview)) warn(line);
}
