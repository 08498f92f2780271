// A worker whose handlers never end: stuck-worker.js BOOTSTRAP TOPIC JOBS. It logs a line once it holds that many jobs.
import { createClient } from '../../dist/client/node.js'
import { GROUP } from './jobs.js'
import { jobTopic } from './vltava.js'

const [bootstrap, name, jobs] = process.argv.slice(2)
let held = 0
const handler = (): Promise<void> => {
  if (++held === Number(jobs)) console.log('holds all jobs')
  return new Promise(() => {})
}
await jobTopic(createClient({ bootstrap: bootstrap! }), name!).work(GROUP, handler, {
  concurrency: Number(jobs),
}).done
