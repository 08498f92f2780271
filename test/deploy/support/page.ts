// The commands of the deployment pages, which the tests execute so that they stay true.
import { symlinkSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { readDocument } from '../../docs/documents.ts'
import { codeBlocks } from '../../docs/markdown.ts'
import type { Host, Network } from './network.ts'
import { succeed } from './processes.ts'
import { CHECKOUT } from './tools.ts'

const PAGES = [
  'docs/operations/deployment.md',
  'docs/reference/compose.md',
  'docs/reference/helm-chart.md',
  'docs/reference/sizing.md',
] as const

/** The code block that follows the comment `<!-- mark -->`. */
export function pageBlock(mark: string, onlyPage?: string): string {
  const pages = onlyPage === undefined ? PAGES : [onlyPage]
  const block = pages.flatMap((page) => codeBlocks(readDocument(page))).find((found) => found.mark === mark)
  if (block === undefined) throw new Error(`None of ${pages.join(', ')} has a block marked "${mark}".`)
  return block.text
}

/** Runs a block as a user would, with the checkout's `vltava` on PATH. Returns its output. */
export function runPageBlock(mark: string, network: Network, host: Host, cwd: string): Promise<string> {
  const bin = network.makeDirectory()
  symlinkSync(join(CHECKOUT, 'bin/vltava.cjs'), join(bin, 'vltava'))
  const env = { PATH: `${bin}${delimiter}${process.env['PATH']}`, XDG_CONFIG_HOME: bin }
  return succeed(host.run(['sh', '-ec', pageBlock(mark)], { cwd, env }))
}
