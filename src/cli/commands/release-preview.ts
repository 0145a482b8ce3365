// Prints the preview that all commands share which give messages up.

import type { ReleasePreview } from '../../client/index.ts';
import { print, safeText } from '../../server/terminal/index.ts';
import { type Cluster, loadOperations } from './cluster-command.ts';

export async function printRelease({ options }: Cluster, preview: ReleasePreview): Promise<void> {
  const { releaseLines } = await loadOperations();
  if (!options.json) for (const line of releaseLines(preview)) print(safeText(line));
}
