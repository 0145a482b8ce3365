import type { Dashboard } from './server/dashboard.ts';

export type { ClusterReach, DashboardOptions, PortOptions } from './server/dashboard.ts';
export { serveParts } from './server/serve-parts.ts';

/** Every broker serves its parts of a page, but only some run the site, which takes time and memory to load. */
export async function loadDashboard(): Promise<typeof Dashboard> {
  return (await import('./server/dashboard.ts')).Dashboard;
}
