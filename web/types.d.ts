// The members of controller/service/api/openapi.yaml that the page reads, for the type checker. Optional ones are missing
// while an earlier release leads, or come from the leader only.

type Tone = "good" | "warning" | "error" | "notice" | "muted";
type Child = Node | string | number | boolean | null | undefined | Child[];

interface Caller {
  name: string | null;
  role: string;
}

interface Verdict {
  state: "yes" | "partly" | "no" | "unknown";
  reason: string;
}

type Verdicts = Record<"writes" | "protection" | "failover", Verdict>;

interface Cluster {
  verdicts?: Verdicts;
  cluster: string;
  epoch: number;
  committed_epoch: number;
  phase: string;
  primary: string | null;
  leader: string | null;
  rule: { method: string; acks: number; names: string[]; site?: string } | null;
  failover_ready: { ready: boolean; reason: string | null; state?: string; problem?: Reason | null };
  nodes: ClusterNode[];
  recovery: { id: number; kind: string; step: string; restart?: boolean } | null;
  writes?: { accepted: boolean | null; reason: string | null; acks: number | null };
  problems?: Problem[];
  controllers?: Controller[];
  sites?: Site[];
  poolers?: Pooler[];
  path?: { state: string; reason: string | null; frontends: FrontendTest[] };
  direct_route?: {state: string}|null;
  slots?: Slot[] | null;
  archive?: Archive | null;
  backups?: Backups | null;
  restore?: Restore | null;
  pause?: object | null;
}

interface ClusterNode {
  name: string;
  host: string;
  port: number;
  role: string;
  health: string;
  timeline: number | null;
  replay_lsn: string | null;
  lag_bytes: number | null;
  lag_seconds?: number | null;
  sync: boolean;
  streaming: boolean;
  drained: boolean;
  duty: string;
  repair?: string | null;
  held?: boolean;
  site?: string | null;
  delayed?: boolean;
  upstream?: string | null;
  readable?: boolean;
  impaired?: boolean;
  stalled?: boolean;
  pending_restart?: string[];
  agent?: { reachable: boolean };
  progress?: { phase: string; bytes: number; total_bytes: number | null; remaining_seconds: number | null };
}

interface Site {
  name: string;
  nodes: string[];
  controllers: string[];
  down: boolean;
  loss_survived: boolean;
  fails_over_to: string | null;
  problem: Reason | null;
}

interface Reason {
  reason_code?: string | null;
  subject?: string | null;
  message: string;
  detail: string | null;
  hint: string | null;
}

interface Problem extends Reason {
  level: "error" | "warning" | "notice";
  cause?: { reason_code: string; subject: string | null } | null;
}

interface Controller {
  name: string;
  leader: boolean;
  up: boolean;
  version: string | null;
}

interface Pooler {
  name: string;
  kind: string;
  state: string;
  unconfirmed?: boolean;
  time: string | null;
  error: string | null;
}

interface FrontendTest {
  name: string;
  state: string;
}

interface Slot {
  name: string;
  kind: string;
  state: string;
  active: boolean;
  retained_bytes: number;
  ready_on: string[];
}

interface Archive {
  archived_before: string | null;
  waiting: number | null;
  failing: boolean | null;
  inherited: number;
  gap: { first: string; last: string; files: number; reason: string } | null;
}

interface Progress {
  node: string;
  phase: string | null;
  percent: number | null;
}

interface Backups {
  location: string;
  retention: string;
  restorable_from: string | null;
  restorable_until: string | null;
  newest_backup: string | null;
  proven: { time: string } | null;
  running: (Progress & { task: string }) | null;
  tasks?: (Progress & { task: string })[];
  last: Record<"survey" | "backup" | "proof", { problem: Reason | null } | null>;
}

interface Restore extends Progress {
  state: string;
  operator: string;
  time: string;
  target: string;
  backup: string;
  beside: boolean;
  confirmed: boolean;
  waits_for: string | null;
  last_commit: string | null;
  socket_dir: string | null;
  port: number | null;
  problem: Reason | null;
}

interface Recovery {
  id: number;
  kind: string;
  step: string;
  over: boolean;
  unfinished: string | null;
  attempts: number;
  cause: string | null;
  evidence: { controller: string | null; health: string; message: string | null }[];
  again: string | null;
  accept_loss: boolean;
  writes_stopped_ms?: number|null;
  asynchronous?: boolean;
  doubt?: string | null;
  loss: string | null;
  rolled_back: boolean;
  restart?: boolean;
  restore?: boolean;
  old_primary: string | null;
  new_primary: string | null;
  timeline: number;
  switch_lsn: string | null;
  arithmetic: string | null;
  positions: { node: string; timeline: number; lsn: string | null }[];
  steps: { step: string; time: string; after_ms: number }[];
  hooks: {name: string; event : string; state : string; unconfirmed?: boolean}[];
  discarded?: Discarded[];
}

interface Discarded {
  node: string;
  summary: string;
  commits: number;
  incomplete: string | null;
  first_commit: string | null;
  last_commit: string | null;
  may_be_acknowledged: boolean;
  held: boolean;
  relations: { database: string | null; name: string | null; database_oid: number; filenode: number; commits: number }[];
  more_relations: number;
  wal_directory: string | null;
  wal_bytes: number;
  wal_error: string | null;
}

interface Explanation {
  reason: string | null;
  problem?: Reason | null;
  forced_failover_loses: string | null;
  evidence: { controller: string | null; node: string; health: string; message: string | null; age_ms: number }[];
}

interface Notice {
  version: number;
  time: string | null;
  what: string;
}

/** What is shown of one cluster besides its status. */
interface Details {
  cluster: string;
  history: Recovery[];
  explanation: Explanation;
  notices: Notice[];
}
