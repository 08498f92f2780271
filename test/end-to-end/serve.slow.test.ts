// One node as a process: what its surroundings do to it, and how it ends.
import { spawn } from 'node:child_process'
import { closeSync, existsSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { LAUNCHER, makeDirectory, removeDirectory, runCommand, startCommand } from './command.ts'

const scratch = makeDirectory('serve')
afterAll(() => removeDirectory(scratch))

describe('serve', () => {
  it('SIGUSR1 and SIGHUP without a terminal, then signals one after another -> it goes on without a debugger, then stops in order', async () => {
    const dataDir = join(scratch, 'signals')
    const [port] = await freePorts(1)
    const node = startCommand(['serve', '--data-dir', dataDir, '--port', String(port)])
    await node.whenSaid('"event":"serving"')
    node.child.kill('SIGUSR1')
    // Only a broker that was registered can leave the mark of a clean stop.
    expect(await runCommand(['topic', 'create', 'orders', '-b', `127.0.0.1:${port}`])).toMatchObject({
      code: 0,
    })
    node.child.kill('SIGHUP')
    await node.whenSaid('"event":"signal-ignored"')
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGTERM'] as const) node.child.kill(signal)
    const { code, signal, stderr } = await node.done
    expect({ code, signal }).toEqual({ code: 0, signal: null })
    expect(stderr).not.toMatch(/debugger|inspector/i)
    expect(existsSync(join(dataDir, 'clean-shutdown'))).toBe(true)
    for (const line of stderr.trimEnd().split('\n')) expect(line.split('"nodeId"')).toHaveLength(2)
  })

  it.runIf(existsSync('/dev/full'))(
    'STO-16: no room for the log -> the node serves and stops in order',
    async () => {
      const dataDir = join(scratch, 'full')
      const [port] = await freePorts(1)
      const stderr = openSync('/dev/full', 'w')
      const node = spawn(
        process.execPath,
        [LAUNCHER, 'serve', '--data-dir', dataDir, '--port', String(port)],
        {
          stdio: ['ignore', 'ignore', stderr],
        },
      )
      closeSync(stderr)
      const done = new Promise((resolve) => node.on('exit', (code, signal) => resolve({ code, signal })))
      const bootstrap = `127.0.0.1:${port}`
      // It waits until the node answers.
      expect(await runCommand(['topic', 'create', 'orders', '-b', bootstrap])).toMatchObject({ code: 0 })
      node.kill('SIGTERM')
      expect(await done).toEqual({ code: 0, signal: null })
      expect(existsSync(join(dataDir, 'clean-shutdown'))).toBe(true)
    },
  )
})
