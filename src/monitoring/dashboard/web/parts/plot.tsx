import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import { count, localTime, short, t } from '../text.ts';

/** A time and a value for each line. */
export type Point = [number, ...number[]];

export const HISTORY_MS = 15 * 60_000;
const HEIGHT = 170;
const KEPT_HISTORIES = 50;
const histories = new Map<string, Point[]>();

/** Adds a point to a history that outlasts a visit to another page. */
export function remember(key: string, point: Point): Point[] {
  const earlier = (histories.get(key) ?? []).filter(([time]) => time < point[0] && time > point[0] - HISTORY_MS);
  histories.delete(key);
  histories.set(key, [...earlier, point]);
  if (histories.size > KEPT_HISTORIES) histories.delete(histories.keys().next().value!);
  return histories.get(key)!;
}

export function Plot({ lines, points }: { lines: string[]; points: Point[] }) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  useEffect(() => {
    const element = box.current!;
    const created = new uPlot(options(element, lines), [[]], element);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = created;
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [lines.join(), document.documentElement.dataset.theme]);
  useEffect(() => {
    plot.current!.setData([points.map(([time]) => time), ...lines.map((_, i) => points.map((point) => point[i + 1]))]);
  });
  return <div class="plot" ref={box} />;
}

const newest = ({ data: [times] }: uPlot) => (times.length > 0 ? [times.length - 1] : null);

function options(element: HTMLElement, lines: string[]): uPlot.Options {
  const colour = (name: string) => getComputedStyle(element).getPropertyValue(name).trim();
  const axis = { stroke: colour('--muted'), grid: { stroke: colour('--line'), width: 1 }, ticks: { show: false } };
  const clock = (time: number | undefined) => localTime(time).slice(-8);
  // While the pointer is elsewhere, the legend shows the newest values.
  const legend =
    (format: typeof clock): uPlot.Series.Value =>
    (self, value, line) =>
      format(value ?? self.data[line]?.at(-1) ?? undefined);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    ms: 1,
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times.at(-1) ?? Date.now();
          return [Math.min(times[0] ?? last, last - 60_000), last];
        },
      },
      y: { range: (_, _min, max) => [0, Math.max(4, max * 1.1)] },
    },
    axes: [
      { ...axis, space: 90, size: 28, grid: { show: false }, values: (_, times) => times.map(clock) },
      { ...axis, size: 46, values: (_, values) => values.map(short) },
    ],
    series: [
      { label: t('Time'), value: legend(clock) },
      ...lines.map((label, i) => {
        const stroke = colour(i === 0 ? '--accent' : '--second');
        return {
          label,
          stroke,
          fill: `${stroke}18`,
          width: 2,
          points: { show: false, filter: newest, fill: stroke, size: 6 },
          value: legend(count),
        };
      }),
    ],
  };
}
