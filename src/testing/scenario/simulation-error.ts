import type { SimulateOptions } from './simulate-options.ts'

const LINE_MAX = 160

export interface SimulationErrorParts {
  /** The failure as a sentence. */
  readonly what: string
  readonly options: SimulateOptions
  readonly virtualMs: number
  readonly events: number
  /** The last lines of the trace, without network and disks. */
  readonly highlights: readonly string[]
  /** The last lines of the whole trace. */
  readonly trace: readonly string[]
  readonly cause?: unknown
}

/** A scenario failed. The same seed fails again in the same way. */
export class SimulationError extends Error {
  override readonly name = 'SimulationError'
  readonly seed: number
  /** Virtual milliseconds from the start of the cluster to the failure. */
  readonly virtualMs: number
  /** The call that repeats the failed run. */
  readonly repro: string
  /** The last lines of the trace, oldest first. */
  readonly trace: readonly string[]

  constructor(parts: SimulationErrorParts) {
    const { what, options, virtualMs, events, highlights } = parts
    const repro = reproOf(options)
    const lines = [
      `seed ${options.seed}, ${virtualMs.toFixed(3)} ms of virtual time, event ${events}: ${what}`,
      `run it again: ${repro}`,
      `what happened last (more of it in \`trace\`):`,
      ...highlights.map((line) => `  ${line.length > LINE_MAX ? `${line.slice(0, LINE_MAX)}...` : line}`),
    ]
    super(lines.join('\n'), parts.cause === undefined ? undefined : { cause: parts.cause })
    this.seed = options.seed
    this.virtualMs = virtualMs
    this.repro = repro
    this.trace = parts.trace
  }
}

function reproOf(options: SimulateOptions): string {
  const { seed, onLine: _, ...others } = options
  const texts = Object.entries({ seed, ...others })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}: ${JSON.stringify(value)}`)
  return `simulate({ ${texts.join(', ')} }, scenario)`
}

/** The path of this package in stacks, either src or dist. */
const OWN_CODE = decodeURIComponent(new URL('../..', import.meta.url).pathname)

/** The origin of an error as `file:line:column`: the first line of its stack outside this package and Node; null without one. */
export function placeOf(error: Error): string | null {
  for (const line of (error.stack ?? '').split('\n')) {
    if (!/^\s+at /.test(line) || line.includes(OWN_CODE) || /\bnode:/.test(line)) continue
    const place = /\(?((?:file:\/\/)?[^\s()]+:\d+:\d+)\)?$/.exec(line)?.[1]
    if (place !== undefined) return place
  }
  return null
}
