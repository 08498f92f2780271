// The README's programs run as processes, and must print exactly what it shows.
import { expect } from 'vitest'
import { startCommand } from '../../end-to-end/command.ts'
import { readDocument } from '../documents.ts'
import { codeBlocks } from '../markdown.ts'
import { startProgram } from '../programs/program.ts'
import { expectShown, outputAfter } from '../programs/shown-output.ts'
import type { Claim, Claims } from '../samples/claims.ts'

function shownAfter(program: string): string {
  const blocks = codeBlocks(readDocument('README.md'))
  return outputAfter(blocks, blocks.find(({ text }) => text === program)!)!
}

function worker(stderr: RegExp): Claim {
  return {
    cluster: { brokers: 3, sockets: true },
    async check({ text, cluster }) {
      const program = startProgram(text, cluster.bootstrap)
      await program.printed(/\n/)
      expect(await program.terminate()).toMatchObject({
        stdout: `${shownAfter(text)}\n`,
        stderr: expect.stringMatching(stderr),
      })
    },
  }
}

export const CLAIMS: Claims = {
  'README.md': {
    'sh: Vltava': async ({ text }) => {
      const { code, stdout, stderr } = await startCommand(['demo']).done
      expect(code, stderr).toBe(0)
      expectShown(shownAfter(text), String(stdout))
    },
    'A log with a consumer group': worker(/^$/),
    'A queue with retries': worker(/the mail server is busy/),
    'A test that kills a broker and skips an hour': async ({ text, cluster }) => {
      expect(await startProgram(text, cluster.bootstrap).succeeded()).toMatch(/ pass 1\n/)
    },
  },
}
