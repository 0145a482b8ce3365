export { type ClusterReach, Dashboard, type DashboardOptions, type PortOptions } from './server/dashboard.ts';
export { serveParts } from './server/serve-parts.ts';
