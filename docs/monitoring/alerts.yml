# Prometheus alert rules. docs/guides/monitoring.md explains how to load them. Each `runbook` is a page of this repository.
groups:
  - name: rumeur
    rules:
      - alert: RumeurPeerDown
        expr: up{job="rumeur"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is down, or Prometheus cannot reach it'
          action: Check its log and restart it. The other peers keep running, and it catches up automatically.
          runbook: docs/guides/monitoring.md#a-peer-is-unreachable

      - alert: RumeurPeerNotReady
        expr: rumeur_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is running, but is not ready for requests'
          action: Request /readyz?verbose for the reason. Usually it is still catching up, its disk has failed, or it was decommissioned.
          runbook: docs/guides/monitoring.md#the-disk-fails

      - alert: RumeurReadOnly
        expr: rumeur_read_only == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} rejects writes, because its disk is full or has failed'
          action: Free some space, or check the disk. The peer then resumes automatically. Until then, write to another peer.
          runbook: docs/guides/monitoring.md#the-disk-is-full

      - alert: RumeurDiskFilling
        expr: rumeur_disk_available_bytes / rumeur_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanizePercentage }} free disk space'
          action: Free some space, or enlarge the disk. A peer with a full disk rejects writes.
          runbook: docs/guides/monitoring.md#the-disk-is-full

      - alert: RumeurPeersApart
        expr: max by (job) (rumeur_peers{state="down"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Other peers cannot reach a peer, so no writes replicate to or from it
          action: Run getPeers, which names it and shows up to when its writes have arrived. Start it, or repair the network. If it is gone for good, run decommission <id>.
          runbook: docs/guides/monitoring.md#a-peer-is-unreachable

      - alert: RumeurOutOfSync
        expr: rumeur_in_sync == 0 unless on (job, instance) rumeur_peers{state="down"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has been out of sync with its neighbours for 10 minutes'
          action: Run `rumeur <config> status`, which shows how far each peer is behind, and since when.
          runbook: docs/reference/status.md

      - alert: RumeurLagging
        expr: rumeur_replication_delay_seconds{quantile="0.95"} > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Writes from other peers take {{ $value | humanizeDuration }} to reach {{ $labels.instance }}
          action: Check the network, the load of this peer, and the clocks of all peers.
          runbook: docs/guides/monitoring.md#writes-fail-with-clock_drift

      - alert: RumeurWritesFail
        expr: rumeur_write_success_ratio < 0.99
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Only {{ $value | humanizePercentage }} of the writes at {{ $labels.instance }} succeed
          action: Look up the error code that clients receive.
          runbook: docs/reference/errors.md

      - alert: RumeurWritesSlow
        expr: rumeur_write_duration_seconds{quantile="0.99"} > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 write latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}
          action: Usually the disk is slow to flush. Check its load, or reconsider the durability setting.
          runbook: docs/consistency.md#durability

      - alert: RumeurDiverged
        expr: increase(rumeur_divergences_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} and a neighbour had equal version vectors but different data'
          action: The peers repair the difference automatically. This should never happen, so please report it with the logs of both.
          runbook: docs/guides/monitoring.md#peers-return-different-values

      - alert: RumeurNoLeader
        expr: rumeur_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no leader for the bucket {{ $labels.bucket }}'
          action: Writes and locks fail on this peer. Run `rumeur <config> voters <bucket>`, which lists the missing voters and suggests a fix.
          runbook: docs/guides/monitoring.md#a-bucket-has-no-leader

      - alert: RumeurVoterMissing
        expr: rumeur_voters_missing > 0 and rumeur_voter_failure_tolerance > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} sees {{ $value }} voters of the bucket {{ $labels.bucket }} that cannot vote'
          action: Run `rumeur <config> voters <bucket>`, which lists the missing voters and suggests a fix.
          runbook: docs/guides/replace-peer.md#replace-a-voter

      - alert: RumeurNoVoterToSpare
        expr: rumeur_voters_missing > 0 and rumeur_voter_failure_tolerance == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: One more voter failure stops writes to the bucket {{ $labels.bucket }}
          action: Do not restart another voter. Run `rumeur <config> voters <bucket>`, which suggests a fix.
          runbook: docs/guides/replace-peer.md#replace-a-voter

      - alert: RumeurTransactionStuck
        expr: rumeur_transaction_oldest_seconds > 60 and rumeur_is_leader == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A transaction in the bucket {{ $labels.bucket }} cannot finish
          action: Its keys may be locked. Run `rumeur <config> status --cluster`, and repair any bucket without a leader and any partition.
          runbook: docs/guides/monitoring.md#a-transaction-is-stuck

      - alert: RumeurBucketConflict
        expr: max by (job) (rumeur_bucket_warnings{code="conflict"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A bucket name has several definitions, so requests that use the name fail
          action: Run `rumeur <config> status`. Export one definition, import it into the other, and delete it.
          runbook: docs/guides/buckets.md#resolve-a-name-conflict

      - alert: RumeurBucketUnavailable
        expr: rumeur_bucket_warnings{code="unavailable"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} reaches no complete copy of a bucket or a shard'
          action: Run `rumeur <config> status`, which names the holders. Start one of them, or repair the network.
          runbook: docs/guides/placement.md#warnings

      - alert: RumeurBucketMisplaced
        expr: max by (job, code) (rumeur_bucket_warnings{code!~"conflict|unavailable"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'A bucket is not placed as intended: {{ $labels.code }}'
          action: Run `rumeur <config> doctor`, which names the bucket and the fix.
          runbook: docs/guides/placement.md#warnings

      - alert: RumeurNotWritable
        expr: rumeur_writable == 0 unless rumeur_has_leader == 0 unless on (job, instance) (rumeur_read_only == 1 or rumeur_memory_state >= 2 or rumeur_bucket_warnings{code=~"conflict|unavailable"} > 0)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} rejects writes to the bucket {{ $labels.bucket }}'
          action: Run `rumeur <config> status`, which prints the error and what to do.
          runbook: docs/guides/monitoring.md

      - alert: RumeurReplacedMember
        expr: max by (job) (rumeur_replaced_members) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A peer came back with a new identity, and write quorums still count the old one
          action: Run `rumeur <config> status`, which prints the removePeer command.
          runbook: docs/guides/backup.md

      - alert: RumeurMemoryLow
        expr: rumeur_memory_state == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The heap of {{ $labels.instance }} is filling up, and it will soon reject new keys'
          action: Delete keys, or restart the peers one by one with a larger --max-old-space-size.
          runbook: docs/reference/limits.md#when-the-heap-is-full

      - alert: RumeurMemoryFull
        expr: rumeur_memory_state >= 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The heap of {{ $labels.instance }} is full, and it rejects new keys'
          action: Delete keys, or restart the peers one by one with a larger --max-old-space-size.
          runbook: docs/reference/limits.md#when-the-heap-is-full

      - alert: RumeurLimitNear
        expr: rumeur_table_usage_ratio{kind="capacity"} >= 0.7
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit on {{ $labels.table }}'
          action: Run `rumeur <config> doctor`, which prints the remedy.
          runbook: docs/reference/limits.md#warnings

      - alert: RumeurLimitReached
        expr: rumeur_table_usage_ratio{kind="capacity"} >= 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has reached its limit on {{ $labels.table }}'
          action: Run `rumeur <config> doctor`, which prints the remedy.
          runbook: docs/reference/limits.md#warnings

      - alert: RumeurQueueFilling
        expr: rumeur_table_usage_ratio{kind="queue"} >= 0.7
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The queue {{ $labels.table }} of {{ $labels.instance }} stays {{ $value | humanizePercentage }} full'
          action: Work arrives faster than it ends. Run `rumeur <config> doctor` to find a slow disk or a missing peer, or reduce the load.
          runbook: docs/reference/limits.md#tables

      - alert: RumeurConnectorFailing
        expr: min by (job, connector) (sum by (job, instance, connector) (rumeur_connector_state{state=~"retrying|waiting|stopped"})) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Connector {{ $labels.connector }} does not deliver
          action: Run `rumeur <config> connector status {{ $labels.connector }}`, which prints the error and a fix.
          runbook: docs/guides/connectors.md#fix-a-connector

      - alert: RumeurConnectorLagging
        expr: min by (job, connector) (rumeur_connector_lag_seconds) > 300 and max by (job, connector) (rumeur_connector_state{state="streaming"}) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Connector {{ $labels.connector }} is {{ $value | humanizeDuration }} behind
          action: Check the load of the target, or raise batch.maxRecords.
          runbook: docs/guides/connectors.md#fix-a-connector

      - alert: RumeurConnectorDeadLetters
        expr: max by (job, connector) (rumeur_connector_dead_letters) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Connector {{ $labels.connector }} could not deliver {{ $value }} keys
          action: Run `rumeur <config> connector status {{ $labels.connector }}`, correct the cause, then run `connector retry`.
          runbook: docs/guides/connectors.md#fix-a-connector

      - alert: RumeurJwtKeysFailing
        expr: rumeur_jwt_keys_failing == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot load the keys that verify JWTs'
          action: Run `rumeur <config> doctor`, which prints the error. The peer refuses the tokens of any new key.
          runbook: docs/guides/security.md#give-each-user-access-to-their-own-keys

      - alert: RumeurBackupFailing
        expr: max by (job) (rumeur_backup_failing) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Scheduled backups fail
          action: Run `rumeur <config> status`, which prints the error and the peer that had it.
          runbook: docs/guides/backup.md#schedule-backups

      - alert: RumeurBackupOld
        expr: max by (job) (rumeur_backup_age_seconds > 2 * rumeur_backup_interval_seconds < Inf)
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The last good backup is {{ $value | humanizeDuration }} old
          action: Run `rumeur <config> status`, which prints the last error. Check that a peer with the backup setting is ready.
          runbook: docs/guides/backup.md#schedule-backups

      - alert: RumeurBackupNeverSucceeded
        expr: max by (job) (rumeur_backup_age_seconds) == Inf
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: Backups are scheduled, but none has succeeded
          action: Run `rumeur <config> status`, which prints the last error. If the cluster has lost its data, restore it.
          runbook: docs/guides/backup.md#schedule-backups
