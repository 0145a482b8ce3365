export { Dashboard, type DashboardOptions } from './server/dashboard.ts';
