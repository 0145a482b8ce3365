// Draws latency against rate as an SVG picture, with logarithmic axes.

import { MAX_P99_MS } from '../day/main.ts';
import type { Figures } from '../throughput/workloads.ts';
import { spread, type WorkloadResult } from './report.ts';

const WIDTH = 760;
const HEIGHT = 420;
const LEFT = 64;
const RIGHT = WIDTH - 28;
const TOP = 64;
const BOTTOM = HEIGHT - 52;
const SYSTEMS = [
  { kind: 'java', label: 'Java 5.5.0', colour: '#d55e00' },
  { kind: 'gantry', label: 'Gantry', colour: '#0072b2' },
] as const;
const QUANTILES = [
  { name: 'p99', dashes: 'none' },
  { name: 'p50', dashes: '5 4' },
];

export function latencyPlot(steps: NonNullable<WorkloadResult['steps']>): string {
  const all = [...medians(steps.java), ...medians(steps.gantry)];
  const values = (name: string): number[] => all.map((step) => step[name]!).filter((value) => value > 0);
  const x = axis(values('rate'), LEFT, RIGHT);
  const y = axis([...values('p50 ms'), ...values('p99 ms'), MAX_P99_MS], BOTTOM, TOP);
  const limit = y.place(MAX_P99_MS);
  const parts = [
    `<rect width="${WIDTH}" height="${HEIGHT}" fill="#fff"/>`,
    text(LEFT, 22, 'An ordinary day: the median of the steps at each rate', 'font-size="15"'),
    ...x.ticks.map((tick) => line(x.place(tick), TOP, x.place(tick), BOTTOM, 'stroke="#e6e6e6"')),
    ...x.ticks.map((tick) => text(x.place(tick), BOTTOM + 18, tick.toLocaleString('en-US'), 'text-anchor="middle"')),
    ...y.ticks.map((tick) => line(LEFT, y.place(tick), RIGHT, y.place(tick), 'stroke="#e6e6e6"')),
    ...y.ticks.map((tick) => text(LEFT - 8, y.place(tick) + 4, tick.toLocaleString('en-US'), 'text-anchor="end"')),
    text((LEFT + RIGHT) / 2, HEIGHT - 10, 'messages a second, as planned', 'text-anchor="middle"'),
    text(-(TOP + BOTTOM) / 2, 16, 'ms from planned send to consumer', 'text-anchor="middle" transform="rotate(-90)"'),
    line(LEFT, limit, RIGHT, limit, 'stroke="#555"'),
    text(LEFT + 6, limit - 5, `${MAX_P99_MS} ms`),
  ];
  let legendAt = LEFT;
  for (const { kind, label, colour } of SYSTEMS.filter((system) => steps[system.kind].length > 0)) {
    for (const { name, dashes } of QUANTILES) {
      const stroke = `stroke="${colour}" stroke-width="2" stroke-dasharray="${dashes}"`;
      const pointOf = (step: Figures) => [x.place(step['rate']!), y.place(step[`${name} ms`]!)];
      const points = medians(steps[kind])
        .filter((step) => step[`${name} ms`]! > 0)
        .map(pointOf);
      parts.push(
        `<polyline points="${points.join(' ')}" fill="none" ${stroke}/>`,
        ...points.map(([cx, cy]) => `<circle cx="${cx}" cy="${cy}" r="3" fill="${colour}"/>`),
        line(legendAt, 44, legendAt + 24, 44, stroke),
        text(legendAt + 30, 48, `${label}, ${name}`),
      );
      legendAt += 150;
    }
  }
  const frame = `viewBox="0 0 ${WIDTH} ${HEIGHT}" width="${WIDTH}" font-family="sans-serif" font-size="12" fill="#222"`;
  const title = '<title>End-to-end latency against rate</title>';
  return `<svg xmlns="http://www.w3.org/2000/svg" ${frame}>\n${[title, ...parts].join('\n')}\n</svg>\n`;
}

function medians(steps: readonly Figures[]): Figures[] {
  const rates = [...new Set(steps.map((step) => step['rate']!))].sort((a, b) => a - b);
  return rates.map((rate) => {
    const atRate = steps.filter((step) => step['rate'] === rate);
    const median = (name: string): number => spread(atRate.map((step) => step[name]!))!.median;
    return { rate, 'p50 ms': median('p50 ms'), 'p99 ms': median('p99 ms') };
  });
}

/** The ticks are 1, 2 and 5 times the powers of ten, and the outer ones enclose all values. */
function axis(values: readonly number[], from: number, to: number): { ticks: number[]; place(value: number): number } {
  const round = Array.from({ length: 33 }, (_, i) => ([1, 2, 5][i % 3]! * 10 ** Math.floor(i / 3)) / 1000);
  const low = round.findLast((tick) => tick <= Math.min(...values))!;
  const high = round.find((tick) => tick > Math.max(...values))!;
  return {
    ticks: round.filter((tick) => tick >= low && tick <= high),
    place: (value) => Math.round(from + ((to - from) * Math.log(value / low)) / Math.log(high / low)),
  };
}

function line(x1: number, y1: number, x2: number, y2: number, style: string): string {
  return `<line x1="${x1}" y1="${y1}" x2="${x2}" y2="${y2}" ${style}/>`;
}

function text(x: number, y: number, content: string, style = ''): string {
  return `<text x="${x}" y="${y}" ${style}>${content}</text>`;
}
