import { expect, it } from 'vitest'
import { readDocument } from './documents.ts'
import { codeBlocks } from './markdown.ts'

it("the recovery on Kubernetes: uses the chart's data directory, and deletes no volume in the same block", () => {
  const [dataDir] = /(?<=value: )\/var\/lib\/\S+/.exec(
    readDocument('deploy/helm/vltava/templates/_settings.tpl'),
  )!
  const blocks = codeBlocks(readDocument('docs/operations/lost-majority.md'))
  const { text } = blocks.find((block) => block.text.includes('kubectl run'))!
  expect(text).toContain(`cluster recover --data-dir ${dataDir} `)
  expect(text).not.toContain('kubectl delete')
})
