// Formats configs and quotas with units, such as `7d` or `1GiB`. A unit is used only where it is exact, so that reading the text gives the
// same value.
import { configUnit } from '../../client/common/config-text.ts'
import { isByteRate } from '../../model/quotas.ts'

type Unit = readonly [suffix: string, size: number]

const DURATION_UNITS: readonly Unit[] = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
]
const SIZE_UNITS: readonly Unit[] = [
  ['TiB', 1024 ** 4],
  ['GiB', 1024 ** 3],
  ['GB', 1e9],
  ['MiB', 1024 ** 2],
  ['MB', 1e6],
  ['KiB', 1024],
]

export function configText(name: string, value: string): string {
  const unit = configUnit(name)
  if (!/^\d+$/.test(value)) return value
  return withUnit(Number(value), unit === 'ms' ? DURATION_UNITS : unit === 'bytes' ? SIZE_UNITS : [])
}

export function quotaText(name: string, value: number): string {
  if (value > Number.MAX_SAFE_INTEGER) return value.toExponential()
  return withUnit(value, isByteRate(name) ? SIZE_UNITS : [])
}

function withUnit(value: number, units: readonly Unit[]): string {
  const unit = units.find(([, size]) => value > 0 && value % size === 0)
  return unit === undefined ? String(value) : `${value / unit[1]}${unit[0]}`
}
