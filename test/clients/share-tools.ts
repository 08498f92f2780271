// kafka-console-share-consumer and kafka-share-groups.
import assert from 'node:assert/strict'
import type { CommandLine } from '../../benchmarks/peers/processes.ts'
import { createQueue, numbered, SHARE_STEP, sendJobs, whenFinished } from './queue-scenario.ts'
import type { Testbed } from './testbed.ts'

const NAME = 'jobs'
const JOBS = 10

/** @param command takes the class and its arguments as one text */
export function shareToolSteps(
  testbed: Testbed,
  command: (words: string) => CommandLine,
): Readonly<Record<string, () => Promise<void>>> {
  const tool = (words: string): Promise<string> =>
    testbed.programs.run(command(`consumer.group.ShareGroupCommand ${words}`))
  const describe = (view: string): Promise<string> => tool(`--describe --group ${NAME} ${view}`)
  return {
    async [SHARE_STEP]() {
      await createQueue(testbed, NAME)
      await sendJobs(testbed, NAME, numbered('job', JOBS))
      const printed: string[] = []
      const member = testbed.programs.start(
        command(`consumer.ConsoleShareConsumer --topic ${NAME} --group ${NAME}`),
        (line) => printed.push(line),
      )
      await testbed.until('the console consumer has printed every record', () => printed.length >= JOBS)
      await whenFinished(testbed, NAME)
      assert.deepEqual(printed, numbered('job', JOBS))
      assert.match(
        await describe('--members'),
        new RegExp(`/127.0.0.1 +console-share-consumer +1 +${NAME}:0`),
      )
      await member.stop()
    },
    async 'kafka-share-groups'() {
      assert.match(await tool('--list --state'), new RegExp(`${NAME} +Empty`))
      assert.match(await describe('--state'), /127.0.0.1:\d+ +\(\d\) +Empty +0/)
      await tool(`--reset-offsets --group ${NAME} --topic ${NAME} --to-offset 4 --execute`)
      assert.match(await describe('--offsets'), new RegExp(`${NAME} +${NAME} +0 +4 +${JOBS - 4}`))
      assert.match(await tool(`--delete-offsets --group ${NAME} --topic ${NAME}`), /Successful/)
      assert.deepEqual((await testbed.admin.queues.describe(NAME)).topics, [])
      assert.match(await tool(`--delete --group ${NAME}`), /was successful/)
      assert.deepEqual(await testbed.admin.queues.list(), [])
    },
  }
}
