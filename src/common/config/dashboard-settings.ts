import { honoured, type SettingTable } from './setting.ts';

export const DASHBOARD_SETTINGS: SettingTable = {
  part: 'Dashboard',
  settings: [
    honoured('gantryDashboardEnable', 'bool', true, '', 'Whether the broker may serve its web page.'),
    honoured(
      'gantryDashboardPort',
      'int',
      8082,
      '',
      'Port of the web page; 0 takes a free one. "gantry broker" serves the page only if this is set.',
      { min: 0, max: 65_535 },
    ),
    honoured(
      'gantryDashboardHost',
      'text',
      null,
      '',
      'Address on which the web page listens. Default: that of --host, otherwise 127.0.0.1.',
    ),
    honoured(
      'gantryDashboardHostNames',
      'text',
      null,
      '',
      "Host names for the web page, with commas. IP addresses, localhost and this machine's name always work.",
    ),
  ],
};
