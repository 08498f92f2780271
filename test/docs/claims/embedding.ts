import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/node.ts'
import type { EmbeddedBroker } from '../../../src/server/index.ts'
import { writeCertificates } from '../../support/certificates.ts'
import { startProgram } from '../programs/program.ts'
import { makeProject } from '../programs/project.ts'
import type { Claims } from '../samples/claims.ts'
import { fill } from '../samples/fixtures.ts'

export const CLAIMS: Claims = {
  'docs/guides/embedding.md': {
    'Run a broker in your process': async ({ text, cluster }) => {
      const project = makeProject(['vltava'])
      for (const expected of ['start number 1\n', 'start number 2\n'])
        expect(await startProgram(text, cluster.bootstrap, project).succeeded()).toBe(expected)
    },
    'Stop it': async ({ run }) => {
      for (const job of ['first', 'second']) {
        const sample = await run({ append: `await jobs.send('${job}')` })
        await sample.printed(job)
        await sample.terminate()
      }
    },
    'Deploy a new version': async ({ run, start }) => {
      const old = await run({ name: 'Stop it' })
      const next = start({ append: "console.log((await broker.client().admin.describeTopic('jobs')).name)" })
      await expect(run({ name: 'Stop it' })).rejects.toThrow('is in use')
      expect(next.lines).toEqual([])
      await old.terminate()
      await next.ended
      expect(next.lines).toEqual(['jobs'])
    },
    'Connect from other processes': async ({ run }) => {
      const [, url, kafka] = /^(ws:\S+) \[ '(\S+)' \]$/.exec((await run()).lines[0]!)!
      await using client = createClient({ bootstrap: url! })
      await fill(client, 'notes', [])
      const admin = new Kafka({ brokers: [kafka!], logLevel: logLevel.NOTHING }).admin()
      await admin.connect()
      onTestFinished(() => admin.disconnect())
      expect(await admin.listTopics()).toContain('notes')
    },
    'Configure and secure it': async ({ run, directory }) => {
      const { ca, settings } = writeCertificates(join(directory, 'tls'))
      const refusesOthers = async ({ url }: EmbeddedBroker): Promise<void> => {
        await using client = createClient({ bootstrap: url, tls: { ca }, log: null })
        await expect(client.admin.listTopics()).rejects.toMatchObject({
          code: expect.stringContaining('AUTHENTICATION'),
        })
      }
      const { lines } = await run({
        replace: {
          "'node.pem'": JSON.stringify(settings['ssl.certificate.location']),
          "'node.key'": JSON.stringify(settings['ssl.key.location']),
        },
        globals: { refusesOthers },
        append: 'await refusesOthers(broker)',
      })
      expect(lines).toEqual(['[]'])
    },
  },
}
