import { brandErrorClass } from '../../base/errors.ts'
import type { SimulateOptions } from './simulate-options.ts'

const TRACE_LINE_MAX_CHARACTERS = 160

export interface SimulationErrorDetails {
  readonly description: string
  readonly options: SimulateOptions
  readonly virtualMs: number
  readonly events: number
  readonly recentNonIoTraceLines: readonly string[]
  readonly trace: readonly string[]
  readonly cause?: unknown
}

/** Thrown when a simulation fails. Running the same seed again reproduces the failure. */
export class SimulationError extends Error {
  static {
    brandErrorClass(SimulationError, 'vltava.simulation')
  }

  override readonly name = 'SimulationError'
  /** The seed of the run that failed. */
  readonly seed: number
  /** Virtual milliseconds from the start of the cluster to the failure. */
  readonly virtualMs: number
  /** The `simulate` call that reproduces the failure, as source code. */
  readonly repro: string
  /** The last lines of the trace, oldest first. */
  readonly trace: readonly string[]

  /** Internal; `simulate()` throws these errors. */
  constructor(details: SimulationErrorDetails) {
    const { description, options, virtualMs, events, recentNonIoTraceLines } = details
    const repro = formatReproductionCall(options)
    const lines = [
      `seed ${options.seed}, ${virtualMs.toFixed(3)} ms of virtual time, event ${events}: ${description}`,
      `run it again: ${repro}`,
      `what happened last (more of it in \`trace\`):`,
      ...recentNonIoTraceLines.map(
        (line) =>
          `  ${line.length > TRACE_LINE_MAX_CHARACTERS ? `${line.slice(0, TRACE_LINE_MAX_CHARACTERS)}...` : line}`,
      ),
    ]
    super(lines.join('\n'), details.cause === undefined ? undefined : { cause: details.cause })
    this.seed = options.seed
    this.virtualMs = virtualMs
    this.repro = repro
    this.trace = details.trace
  }
}

function formatReproductionCall(options: SimulateOptions): string {
  const { seed, onLine: _, ...others } = options
  const texts = Object.entries({ seed, ...others })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}: ${JSON.stringify(value)}`)
  return `simulate({ ${texts.join(', ')} }, scenario)`
}

/**
 * This package's directory (src or dist) as it appears in stack traces: in a URL, or as a path such as C:/app/. The build makes this
 * module a part of testing/index.js.
 */
const PACKAGE_URL_PATH = new URL('.', import.meta.url).pathname.replace(/testing\/(scenario\/)?$/, '')
const PACKAGE_DIRECTORY = decodeURIComponent(PACKAGE_URL_PATH).replace(/^\/(?=[A-Za-z]:)/, '')

function isInPackage(frame: string): boolean {
  return frame.includes(PACKAGE_URL_PATH) || frame.replaceAll('\\', '/').includes(PACKAGE_DIRECTORY)
}

/** The first stack frame outside this package and Node, as `file:line:column`; null if there is none. */
export function userCodeLocation(error: Error): string | null {
  for (const line of (error.stack ?? '').split('\n')) {
    if (!/^\s+at /.test(line) || isInPackage(line) || /\bnode:/.test(line)) continue
    const location = /\(?((?:file:\/\/)?[^\s()]+:\d+:\d+)\)?$/.exec(line)?.[1]
    if (location !== undefined) return location
  }
  return null
}
