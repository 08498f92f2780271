// Lazy-loaded views. They are preloaded shortly after startup, or loaded on first use.
import { loadDeadLetters, loadRecords, loadTimers } from './topics/lazy-tabs.ts'
import { lazy } from './ui/lazy.tsx'

const loadTopic = async () => (await import('./topics/topic-page.tsx')).TopicPage
const loadGroups = async () => (await import('./groups/groups-view.tsx')).GroupsView
const loadGroup = async () => (await import('./groups/group-view.tsx')).GroupView
const loadQueues = async () => (await import('./queues/queues-view.tsx')).QueuesView
const loadTransactions = async () => (await import('./transactions/transactions-view.tsx')).TransactionsView
const loadBrokers = async () => (await import('./brokers/brokers-view.tsx')).BrokersView
const loadBackups = async () => (await import('./object-storage/backups-view.tsx')).BackupsView
const loadAccess = async () => (await import('./security/access-view.tsx')).AccessView

export const TopicPage = lazy(loadTopic)
export const GroupsView = lazy(loadGroups)
export const GroupView = lazy(loadGroup)
export const QueuesView = lazy(loadQueues)
export const TransactionsView = lazy(loadTransactions)
export const BrokersView = lazy(loadBrokers)
export const BackupsView = lazy(loadBackups)
export const AccessView = lazy(loadAccess)

/** Long enough for the first view to render. */
const PRELOAD_AFTER_MS = 1_500

const LOADERS = [
  loadTopic,
  loadRecords,
  loadGroups,
  loadGroup,
  loadDeadLetters,
  loadTimers,
  loadQueues,
  loadTransactions,
  loadBrokers,
  loadBackups,
  loadAccess,
]

async function loadAllViews(): Promise<void> {
  // Ignore errors here: a view reports its load failure when it is rendered.
  await Promise.allSettled(LOADERS.map((load) => load()))
  // The browser tests wait for this mark before they stop the broker that served the page.
  performance.mark('views-preloaded')
}

/** Loads the lazy views early, so that they still work if the broker that served the page goes down. */
export function preloadViews(): void {
  setTimeout(() => void loadAllViews(), PRELOAD_AFTER_MS)
}
