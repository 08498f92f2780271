import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { execPath, platform } from 'node:process'
import { createNodeProcess } from '../../src/io/platform/node/node-process.ts'
import { MemoryMachine, MemoryProcess } from '../../src/testing/process/memory-process.ts'
import { type ProcessHarness, processContract } from './process-contract.ts'

processContract('memory', () => {
  const machine = new MemoryMachine()
  return {
    process: new MemoryProcess({ machine }),
    async startOther() {
      const other = new MemoryProcess({ machine })
      return { identity: other.identity, end: async () => other.kill() }
    },
  }
})

/** Boot ids and start times come from /proc. */
const detectsPidReuse = platform === 'linux'

processContract('node', nodeHarness, { detectsPidReuse })

function nodeHarness(): ProcessHarness {
  const process = createNodeProcess()
  return {
    process,
    async startOther() {
      const child = spawn(execPath, ['-e', 'process.stdin.resume()'], { stdio: ['pipe', 'ignore', 'ignore'] })
      await once(child, 'spawn')
      // The name of the command has no parenthesis, so the plain split is right here.
      const startTime = detectsPidReuse ? readFileSync(`/proc/${child.pid}/stat`, 'utf8').split(' ')[21]! : ''
      return {
        identity: { bootId: process.identity.bootId, pid: child.pid!, startTime },
        async end() {
          const exited = once(child, 'exit')
          child.kill('SIGKILL')
          await exited
        },
      }
    },
  }
}
