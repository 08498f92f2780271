// Values of settings as people say them: "7 days" and "64 MiB" instead of numbers of milliseconds and bytes.

export type Unit = 'ms' | 's' | 'minutes' | 'hours' | 'bytes' | 'percent' | 'count' | 'replicas' | 'records'

interface Step {
  readonly size: number
  readonly one: string
  readonly many: string
}

const step = (size: number, one: string, many = one): Step => ({ size, one, many })

/** The largest first. */
const TIMES: readonly Step[] = [
  step(86_400_000, 'day', 'days'),
  step(3_600_000, 'hour', 'hours'),
  step(60_000, 'minute', 'minutes'),
  step(1_000, 's'),
  step(1, 'ms'),
]
const BYTES: readonly Step[] = [
  step(2 ** 40, 'TiB'),
  step(2 ** 30, 'GiB'),
  step(2 ** 20, 'MiB'),
  step(2 ** 10, 'KiB'),
  step(1, 'byte', 'bytes'),
]

/** Where there is no limit: Kafka's -1, or the largest number. */
const isUnlimited = (value: number): boolean => value < 0 || value === Number.MAX_SAFE_INTEGER

export function readableValue(value: number, unit: Unit): string {
  if (isUnlimited(value)) return 'none'
  if (value === 2 ** 31 - 1) return unit === 'bytes' ? '2^31-1 bytes' : '2^31-1'
  if (unit === 'percent') return `${value} %`
  if (unit === 'bytes') return inSteps(value, BYTES)
  if (unit === 'ms') return inSteps(value, TIMES)
  if (unit === 'minutes') return inSteps(value * 60_000, TIMES)
  if (unit === 'hours') return inSteps(value * 3_600_000, TIMES)
  return unit === 's' ? inSteps(value * 1_000, TIMES) : String(value)
}

function inSteps(value: number, steps: readonly Step[]): string {
  const found = steps.find(({ size }) => value >= size && value % size === 0)
  if (found === undefined) return String(value)
  const count = value / found.size
  return `${count} ${count === 1 ? found.one : found.many}`
}

export function readableRange({ min, max, unit }: { min: number; max: number; unit: Unit }): string {
  const from = min < 0 ? String(min) : readableValue(min, unit)
  return isUnlimited(max) ? `${from} or more` : `${from} to ${readableValue(max, unit)}`
}
