// Contenders warm up under one load, and then take turns with it.
import type { Pace } from './peers/plan.js'
import { amountText, type Series, seriesOfTurns, type Turn, type Unit } from './report/rows.js'
import { warmUp } from './warm-up.js'

const WARM_TURN_MAX_MS = 3_000

export interface Contender {
  readonly title: string
  /** The least number. JVMs get more until they are warm. */
  readonly warmTurns: number
  /** It takes long turns. */
  readonly isHeadline?: boolean
  /** The note is printed beside the figure. */
  readonly turn: (turnMs: number, isWarmUp: boolean) => Promise<Turn & { readonly note?: string }>
}

/** @returns the samples of each contender, without those of its warm-up. */
export async function takeTurns(
  { pace, print }: { readonly pace: Pace; readonly print: (line: string) => void },
  { scenario, unit }: { readonly scenario: string; readonly unit: Unit },
  contenders: readonly Contender[],
): Promise<readonly Series[]> {
  const take = async (contender: Contender, turnMs: number, isWarmUp: boolean): Promise<Turn> => {
    const { note, ...turn } = await contender.turn(turnMs, isWarmUp)
    const parts = [
      amountText(turn.figure, unit),
      ...(isWarmUp ? ['warm-up'] : []),
      ...(turn.compilingShare ? [`${Math.round(100 * turn.compilingShare)} % compiling`] : []),
      ...(note === undefined ? [] : [note]),
    ]
    print(`${Math.round(process.uptime())} s: ${scenario}, ${contender.title}: ${parts.join('; ')}`)
    return turn
  }
  const warmTurnMs = Math.min(pace.turnMs, WARM_TURN_MAX_MS)
  for (const contender of pace.small ? [] : contenders)
    await warmUp(async () => (await take(contender, warmTurnMs, true)).compilingShare, {
      minTurns: contender.warmTurns,
      maxMs: pace.warmMaxMs,
    })
  const entries = contenders.map((contender) => ({ contender, turns: [] as Turn[] }))
  for (let round = 0; round < pace.rounds; round++)
    for (const { contender, turns } of round % 2 === 0 ? entries : entries.toReversed())
      turns.push(await take(contender, contender.isHeadline ? pace.headlineTurnMs : pace.turnMs, false))
  return entries.map(({ contender, turns }) => seriesOfTurns(contender.title, unit, turns))
}
