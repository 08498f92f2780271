// The table of CLI commands. Each command's module is loaded on demand, to keep startup fast.
import type { CommandEntry } from './terminal/command-entry.ts'

/** `vltava --help` lists the commands in this order. */
export const COMMANDS: readonly CommandEntry[] = [
  {
    usage: 'serve',
    summary: 'run one node: broker, controller or both; alone, or with --peers as part of a cluster',
    load: async () => (await import('./serve.ts')).addServeCommand,
  },
  {
    usage: 'cluster',
    summary: 'run a cluster of real processes on this machine',
    load: async () => (await import('./cluster.ts')).addClusterCommands,
  },
  {
    usage: 'topic',
    summary: 'create, alter, list, describe and delete topics',
    load: async () => (await import('./topic.ts')).addTopicCommands,
  },
  {
    usage: 'partition',
    summary: 'choose the leaders of partitions and the roles of replicas, move replicas',
    load: async () => (await import('./partition.ts')).addPartitionCommands,
  },
  {
    usage: 'group',
    summary: 'see consumer groups and their lag, reset their positions, delete them',
    load: async () => (await import('./group.ts')).addGroupCommands,
  },
  {
    usage: 'broker',
    summary: 'see the brokers, and take one away',
    load: async () => (await import('./broker.ts')).addBrokerCommands,
  },
  {
    usage: 'config',
    summary: 'show and change settings of topics and brokers while they are in use',
    load: async () => (await import('./config.ts')).addConfigCommands,
  },
  {
    usage: 'user',
    summary: 'create, list and delete users, change passwords',
    load: async () => (await import('./access/user.ts')).addUserCommands,
  },
  {
    usage: 'acl',
    summary: 'add, list and remove access rules',
    load: async () => (await import('./access/acl.ts')).addAclCommands,
  },
  {
    usage: 'quota',
    summary: 'limit the rates of users, clients and addresses',
    load: async () => (await import('./access/quota.ts')).addQuotaCommands,
  },
  {
    usage: 'token',
    summary: 'create a short-lived token for some topics',
    load: async () => (await import('./access/token.ts')).addTokenCommands,
  },
  {
    usage: 'explain <topic/partition>',
    summary: 'tell why a partition is led and replicated as it is: every change, with who saw what and when',
    load: async () => (await import('./explain.ts')).addExplainCommand,
  },
  {
    usage: 'quorum',
    summary: 'see and change the controllers that vote',
    load: async () => (await import('./quorum.ts')).addQuorumCommands,
  },
  {
    usage: 'produce <topic> [records...]',
    summary: 'send records: those given here, or one per line from standard input or a file',
    load: async () => (await import('./produce.ts')).addProduceCommand,
  },
  {
    usage: 'consume <topics...>',
    summary: 'read records; values go to standard output, each followed by the delimiter',
    load: async () => (await import('./consume.ts')).addConsumeCommand,
  },
  {
    usage: 'demo',
    summary:
      'start three brokers, kill the leader with SIGKILL while records stream in, and count what is lost; --list names more stories',
    load: async () => (await import('./demo.ts')).addDemoCommand,
  },
  {
    usage: 'bench',
    summary: 'measure the rate and the latency of a cluster',
    load: async () => (await import('./bench/bench.ts')).addBenchCommands,
  },
  {
    usage: 'chaos',
    summary: 'find out what faults do to a cluster',
    load: async () => (await import('./chaos/chaos.ts')).addChaosCommands,
  },
  {
    usage: 'verify <history>',
    summary: 'check a recorded history of clients for lost, repeated, reordered and invented records',
    load: async () => (await import('./verify.ts')).addVerifyCommand,
  },
  {
    usage: 'log',
    summary: 'look at the files of a node without changing them',
    load: async () => (await import('./log/log.ts')).addLogCommands,
  },
  {
    usage: 'completion <shell>',
    summary: 'print a script that completes commands and options in bash, zsh or fish',
    load: async () => (await import('./completion.ts')).completionCommand(COMMANDS),
  },
]
