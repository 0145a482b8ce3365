import type { Dashboard } from './server/dashboard.ts';

export type { ClusterReach } from './server/dashboard.ts';
export { serveParts } from './server/serve-parts.ts';

/**
 * Loads the dashboard's server. It is not imported statically, because every broker needs `serveParts` from this file,
 * while only some run a dashboard, which takes time and memory to load.
 */
export async function loadDashboard(): Promise<typeof Dashboard> {
  return (await import('./server/dashboard.ts')).Dashboard;
}
