import { editDistance } from '../../base/edit-distance.ts'
import { columns } from '../terminal/output.ts'
import { UsageError } from '../terminal/terminal.ts'
import { answerBeforeQuestion } from './answer-before-question.ts'
import { falseAlarm } from './false-alarm.ts'
import { followerReturns } from './follower-returns.ts'
import { lostWrites } from './lost-writes.ts'
import { manualFailover } from './manual-failover.ts'
import { newerThenOlder } from './newer-then-older.ts'
import { ownWrites } from './own-writes.ts'
import { slowFollower } from './slow-follower.ts'
import { splitBrain } from './split-brain.ts'
import type { Story } from './story.ts'

/** The demo scenarios, in the recommended order for learning. */
export const STORIES: readonly Story[] = [
  followerReturns,
  lostWrites,
  falseAlarm,
  splitBrain,
  slowFollower,
  manualFailover,
  ownWrites,
  newerThenOlder,
  answerBeforeQuestion,
]

export function storyList(): string {
  const list = columns(STORIES.map(({ name, summary }) => [name, summary]))
  return `${list}\n\nEach takes a few seconds. Begin with: vltava demo ${STORIES[0]!.name}\n`
}

export function storyNamed(given: string): Story {
  const story = STORIES.find(({ name }) => name === given)
  if (story !== undefined) return story
  const typed = given.toLowerCase()
  const distanceOf = ({ name }: Story): number => (name.includes(typed) ? 0 : editDistance(typed, name))
  const nearest = STORIES.reduce((best, next) => (distanceOf(next) < distanceOf(best) ? next : best))
  throw new UsageError(
    `there is no story ${JSON.stringify(given)}; the nearest is ${nearest.name}, and "vltava demo --list" shows all`,
  )
}
