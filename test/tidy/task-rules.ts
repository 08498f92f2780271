// Keeps background work in the node's task scope. Failures outside of it reach neither the metrics nor the health check.
import ts from 'typescript'
import { type Finding, lineOf, type SourceTree, walk } from './source-tree.ts'

const SCOPE_OWNERS: readonly string[] = ['src/base/async/task-scope.ts', 'src/server/node-server.ts']

const MAY_END_PROCESS: readonly string[] = [
  ...SCOPE_OWNERS,
  // Raft, replication and the link to the controller have loops of their own.
  'src/controller/raft-driver.ts',
  'src/broker/cluster/controller-relay.ts',
  'src/broker/following/replica-fetcher.ts',
  'src/broker/partition/isr-proposer.ts',
  'src/broker/partition/partition-registry.ts',
  // These find that the node must not go on with its disk, its identity, its metadata or its settings.
  'src/broker/broker-node.ts',
  'src/broker/cluster/broker-lifecycle.ts',
  'src/broker/cluster/metadata-follower.ts',
  'src/server/node-history.ts',
  'src/server/security/exposure.ts',
  'src/io/storage/directory/directory-identity.ts',
  // A part of a request outlives its response.
  'src/kafka/share/share-fetch.ts',
  'src/server/problems/problem-survey.ts',
]

export function taskScopes(tree: SourceTree): readonly Finding[] {
  const findings: Finding[] = []
  for (const [path, module] of tree.modules) {
    if (!path.startsWith('src/')) continue
    walk(module, (node) => {
      const message = violation(path, node)
      if (message !== null) findings.push({ path, line: lineOf(node), rule: 'task-scopes', message })
    })
  }
  return findings
}

function violation(path: string, node: ts.Node): string | null {
  if (ts.isNewExpression(node) && node.expression.getText() === 'TaskScope' && !SCOPE_OWNERS.includes(path))
    return "a root scope is invisible to health: take a child of the role's scope"
  const endsProcess =
    ts.isPropertyAccessExpression(node) &&
    node.name.text === 'fail' &&
    /process$/i.test(node.expression.getText())
  return endsProcess && !MAY_END_PROCESS.includes(path)
    ? 'this file may not end the process: throw from a fatal task'
    : null
}
