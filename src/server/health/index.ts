export { serveReadiness } from './ready-socket.ts';
export { threadStates } from './shared.ts';
export { notifySystemd } from './systemd.ts';
export { startWatchdog } from './watchdog.ts';
