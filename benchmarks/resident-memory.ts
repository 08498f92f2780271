import { readFileSync } from 'node:fs'

/** The resident set size of a process; NaN except on Linux. */
export function residentMebibytes(pid: number): number {
  return statusMebibytes(pid, 'VmRSS')
}

/** The largest resident set size since the start of a process; NaN except on Linux. */
export function peakMebibytes(pid: number): number {
  return statusMebibytes(pid, 'VmHWM')
}

function statusMebibytes(pid: number, field: string): number {
  if (process.platform !== 'linux') return Number.NaN
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Number(new RegExp(`${field}:\\s+(\\d+) kB`).exec(status)?.[1]) / 1024
}
