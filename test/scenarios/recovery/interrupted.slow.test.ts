import { expect, it } from 'vitest'
import { recoverDirectory } from '../../../src/server/recovery/recover-directory.ts'
import { fullTopic, offlineEnvironment, recoverNode, startRecoverable } from './operator.ts'

it('the power fails at each step of a recovery -> the node never runs half recovered, and a repeat completes it', async () => {
  let onDiskChange = (): void => {}
  const onTrace = (line: string): void => {
    if (/disk #\d+ (rename|remove|syncDirectory \/data\/metadata)/.test(line)) onDiskChange()
  }
  const stages = new Set<string>()
  for (let step = 1, isDone = false; !isDone; step++) {
    const stage = await startRecoverable({ onTrace })
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    let changes = 0
    onDiskChange = () => void changes++
    const environment = offlineEnvironment(stage, 1)
    recoverDirectory(environment, { path: '/data', apply: true }).then(
      () => {
        isDone = true
      },
      (error: unknown) => stage.failures.push(String(error)),
    )
    await stage.until(() => isDone || changes >= step)
    environment.clock.halt()
    stage.node(1).losePower()
    stage.node(1).start()
    await stage.pass(2_000)
    if (stage.node(1).isReady) stages.add('recovered')
    else {
      stages.add(stage.failures[0]?.includes('was interrupted') === true ? 'refuses to start' : 'as before')
      expect(stage.node(1).server?.controller?.isActive ?? false).toBe(false)
      stage.kill(1)
      await recoverNode(stage, 1)
      await stage.start(1)
    }
    await orders.send(['b'])
    expect(await orders.readAll(), `step ${step}`).toEqual(['a', 'b'])
  }
  expect([...stages]).toEqual(['as before', 'refuses to start', 'recovered'])
}, 120_000)
