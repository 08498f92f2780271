// A broker returns on a snapshot that was taken while it ran, so its broker epoch is the current one. Node 1 is the controller.
import { describe, expect, it } from 'vitest'
import { ALL, ALONE, expectSaved, forkedCluster, OLD, stoppedCluster } from './rolled-back-disk.ts'

describe('a rolled-back disk lacks records that no checkpoint shows as committed', () => {
  it.each([
    ['all', ALONE],
    [1, {}],
  ] as const)('it takes a write with acks=%s -> they are saved and reported', async (acks, configs) => {
    const scene = await stoppedCluster('kill', configs)
    await scene.up(scene.old)
    await scene.topic.send(['fork'], { acks })
    await expectSaved(scene)
    await scene.up(scene.third)
    await scene.expectEverywhere([...OLD, 'fork'])
  })
})

describe('a rolled-back disk', () => {
  it('has committed other records -> all logs stay, and the command that health names ends the conflict', async () => {
    const { stage, second, third, up, ends, problems, elect, expectEverywhere } = await forkedCluster()
    await up(second, third)
    await stage.pass(15_000)
    expect(ends()).toEqual([3, 6, 6])
    expect(await problems()).toMatchObject([
      { code: 'partitions-offline' },
      { code: 'logs-conflict', command: 'vltava partition elect t --partition 0 --unclean' },
    ])
    await elect(second)
    await expectEverywhere(ALL)
    expect(await problems()).toEqual([])
  })
})
