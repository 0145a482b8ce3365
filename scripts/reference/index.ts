// Generates the pages of the reference that follow from the code. `npm run conf` writes them.

import { apiPages } from './api.ts';
import { commandsPage } from './commands.ts';
import { contractPage } from './contract.ts';
import { errorCodesPage } from './error-codes.ts';
import { findingsPage } from './findings.ts';
import { metricsPage } from './metrics.ts';
import { settingsPage } from './settings.ts';

/** Returns the texts of the pages by their paths in the repository. */
export function renderReference(): Record<string, string> {
  return {
    'docs/reference/commands.md': commandsPage(),
    'docs/reference/contract.md': contractPage(),
    'docs/reference/settings.md': settingsPage(),
    'docs/reference/findings.md': findingsPage(),
    'docs/reference/metrics.md': metricsPage(),
    'docs/reference/error-codes.md': errorCodesPage(),
    ...apiPages(),
  };
}
