// A JVM on few cores compiles for minutes, and its figures improve all that time. So a warm-up ends by measurement, not after a fixed time.

/** JVMs count as warm when their compiler threads take less than this share of the CPU time of servers and client. */
const WARM_COMPILING_SHARE = 0.1
/** Compilers work in bursts, so one calm turn proves little. */
const CALM_TURNS = 2

export function isCompiling(share: number | undefined): boolean {
  return share !== undefined && share >= WARM_COMPILING_SHARE
}

export interface WarmUpLimits {
  /** V8's compiler has no threads of its own to measure, so this is the warm-up of Node processes. */
  readonly minTurns: number
  /** After `minTurns`, no turn begins later than this. */
  readonly maxMs: number
}

/** @param turn runs the load, and resolves to the compile share: 0 without a JVM, NaN or undefined if it is unknown */
export async function warmUp(
  turn: () => Promise<number | undefined>,
  { minTurns, maxMs }: WarmUpLimits,
  nowMs: () => number = () => performance.now(),
): Promise<void> {
  const endMs = nowMs() + maxMs
  const shares: number[] = []
  const isCold = (): boolean => shares.slice(-CALM_TURNS).some(isCompiling)
  while (shares.length < minTurns || (isCold() && nowMs() < endMs)) shares.push((await turn()) ?? 0)
}
