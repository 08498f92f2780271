// The list of the stories of `vltava demo`: narrated failure scenarios that run on a cluster inside this process.
import { editDistance } from '../../base/parsing.ts'
import { formatColumns } from '../terminal/output.ts'
import { UsageError } from '../terminal/terminal.ts'
import { regionLostScenario } from './region-lost.ts'
import {
  falseAlarmScenario,
  followerRejoinScenario,
  lostWritesScenario,
  manualFailoverScenario,
  slowFollowerScenario,
  splitBrainScenario,
} from './replication-stories.ts'
import type { DemoScenario } from './stage.ts'
import {
  answerBeforeQuestionScenario,
  nonMonotonicReadScenario,
  readYourWritesScenario,
} from './stale-read-stories.ts'

/** The demo scenarios, in the recommended order for learning. */
export const DEMO_SCENARIOS: readonly DemoScenario[] = [
  followerRejoinScenario,
  lostWritesScenario,
  falseAlarmScenario,
  splitBrainScenario,
  slowFollowerScenario,
  manualFailoverScenario,
  readYourWritesScenario,
  nonMonotonicReadScenario,
  answerBeforeQuestionScenario,
  regionLostScenario,
]

export function formatScenarioList(): string {
  const list = formatColumns(DEMO_SCENARIOS.map(({ name, summary }) => [name, summary]))
  return `${list}\n\nEach takes a few seconds. Begin with: vltava demo ${DEMO_SCENARIOS[0]!.name}\n`
}

export function findScenarioByName(given: string): DemoScenario {
  const story = DEMO_SCENARIOS.find(({ name }) => name === given)
  if (story !== undefined) return story
  const typed = given.toLowerCase()
  const distanceOf = ({ name }: DemoScenario): number =>
    name.includes(typed) ? 0 : editDistance(typed, name)
  const nearest = DEMO_SCENARIOS.reduce((best, next) => (distanceOf(next) < distanceOf(best) ? next : best))
  throw new UsageError(
    `there is no story ${JSON.stringify(given)}; the nearest is ${nearest.name}, and "vltava demo --list" shows all`,
  )
}
