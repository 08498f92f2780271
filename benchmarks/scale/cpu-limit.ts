// Limits a process to a share of a core with a cgroup, so that it behaves like a slow machine of its own.
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** A long period would let a broker run at full speed and then stop, which is unlike a slow machine. */
const PERIOD_US = 10_000
const V1_ROOT = '/sys/fs/cgroup/cpu'
const V2_ROOT = '/sys/fs/cgroup'

export class CpuLimit {
  readonly #directory: string
  readonly #isV1: boolean
  readonly #periodUs: number

  private constructor(directory: string, isV1: boolean, periodUs: number) {
    this.#periodUs = periodUs
    this.#directory = directory
    this.#isV1 = isV1
  }

  /**
   * Moves the process into a new cgroup, without a limit yet. Returns null if this user may not, or the system has no cgroups.
   * @param periodUs the kernel allows no quota below 1,000 us, so a small share needs a long period
   */
  static create(pid: number, periodUs = PERIOD_US): CpuLimit | null {
    const isV1 = existsSync(join(V1_ROOT, 'cpu.cfs_quota_us'))
    const limit = new CpuLimit(join(isV1 ? V1_ROOT : V2_ROOT, `vltava-bench-${pid}`), isV1, periodUs)
    try {
      mkdirSync(limit.#directory)
    } catch {
      return null
    }
    try {
      limit.set(null)
      limit.#write('cgroup.procs', pid)
      return limit
    } catch {
      limit.remove()
      return null
    }
  }

  /** @param share of one core; null lifts the limit */
  set(share: number | null): void {
    const quotaUs = share === null ? null : Math.round(share * this.#periodUs)
    if (this.#isV1) {
      this.#write('cpu.cfs_period_us', this.#periodUs)
      this.#write('cpu.cfs_quota_us', quotaUs ?? -1)
    } else this.#write('cpu.max', `${quotaUs ?? 'max'} ${this.#periodUs}`)
  }

  /** Only an empty cgroup can be removed, so its process first moves to the parent. */
  remove(): void {
    const processes = join(this.#directory, 'cgroup.procs')
    for (const pid of existsSync(processes) ? readFileSync(processes, 'utf8').split('\n') : [])
      if (pid !== '') this.#write('../cgroup.procs', pid)
    rmdirSync(this.#directory)
  }

  /** Never creates the file, so that a missing controller is an error. */
  #write(file: string, value: number | string): void {
    writeFileSync(join(this.#directory, file), String(value), { flag: 'r+' })
  }
}
