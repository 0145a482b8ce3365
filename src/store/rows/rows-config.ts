// The settings of `rocksdbstore/`. The settings table explains each.

export interface RowsConfig {
  indexRocksDBEnable: boolean;
  maxRocksDBIndexQueryDays: number;
  transRocksDBEnable: boolean;
  transWriteOriginTransHalfEnable: boolean;
  timerRocksDBEnable: boolean;
  timerRocksDBStopScan: boolean;
  timerRocksDBRollMaxTps: number;
  timerRocksDBTimeExpiredMaxTps: number;
  timerRocksDBRollIntervalHours: number;
  timerRocksDBRollRangeHours: number;
  timerRecallToTimeWheelEnable: boolean;
  timerRecallToTimelineEnable: boolean;
}

export const DEFAULT_ROWS_CONFIG: Readonly<RowsConfig> = {
  indexRocksDBEnable: false,
  maxRocksDBIndexQueryDays: 7,
  transRocksDBEnable: false,
  transWriteOriginTransHalfEnable: true,
  timerRocksDBEnable: false,
  timerRocksDBStopScan: false,
  timerRocksDBRollMaxTps: 8000,
  timerRocksDBTimeExpiredMaxTps: 200_000,
  timerRocksDBRollIntervalHours: 1,
  timerRocksDBRollRangeHours: 2,
  timerRecallToTimeWheelEnable: true,
  timerRecallToTimelineEnable: true,
};
