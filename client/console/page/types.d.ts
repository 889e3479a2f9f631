// What the console's server sends, for tsc. Times are in milliseconds of Unix time, and 0 if there is none.

type Health = 'bad' | 'warning' | 'working' | 'good' | 'past';
interface Named { id: string; name: string }
interface View { title: string; aside?: unknown; content: unknown }
interface Subject extends Named { key: string; kind: string; stacks: string[]; title: string; task: string }

interface Problem extends Subject {
  cause: string; grade: 'problem' | 'warning'; why: string; remedy: string; command: string;
  since: number; muted: boolean; muted_until: number; muted_by: string; mute_reason: string; services: string[];
}
interface Entry extends Subject {
  what: 'problem' | 'release' | 'restart'; at: number; ended: number; details: string[]; state: string; number: number;
}
interface Service extends Named {
  stack: string; health: Health; says: string; mode: string; stopped: boolean; running: number; wanted: number;
  completed: number | null; runs: string; ports: string[]; schedule: string; changed: number; has_previous: boolean;
  last_run: number; next_run: number;
  update: { state: string; active: boolean; paused: boolean; message: string; started: number } | null;
}
interface Task extends Named { service: string; node: string; health: Health; state: string; says: string; wanted: boolean; outdated: boolean }
interface ClusterNode extends Named { health: Health; state: string; address: string; availability: string }
interface Route { name: string; address: string; service: string; health: Health; status: string }
interface Volume extends Named {
  stack: string; services: string[]; health: Health; status: string; backed_up: number;
  places: { hostname: string; node_down: boolean }[];
}
interface StoredFile extends Named { version: number; services: string[] }
interface Change { service: string; action: string; keys: string[] }
interface Release {
  number: number; state: string; kind: string; restores: number | null; created: number; author: string; commit: string;
  message: string; changes: Change[]; progress: string[]; reasons: string[]; task: string | null; can_return: boolean;
}
interface Setting { group: string; name: string; values: { text: string; link: string }[] }
interface SecretVariable extends Named { reference: string }
interface Spec { settings: Setting[]; secret_variables: SecretVariable[]; rollback: { changes: { name: string; removed: string[]; added: string[] }[] } | null }
interface LogLine {
  task: string; task_id: string; at: number; err: boolean; text: string; note?: string;
  mark?: 'missing' | 'back' | 'replaced' | 'past-end' | 'error'; parts: string[][];
}

interface Store {
  state: 'connecting' | 'live' | 'broken' | 'out'; trouble: string; seen: number; ahead: number; revision: number; cluster: string;
  me: { name: string; role: string; stack: string }; managers: { known: boolean; leader?: string };
  problems: Problem[]; events: unknown[];
  nodes: Map<string, ClusterNode>; services: Map<string, Service>; tasks: Map<string, Task>; networks: Map<string, Named>;
}
