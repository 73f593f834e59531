# For Prometheus: README.md beside this file says how to load them. `runbook` is the page of this repository that tells what to do.
groups:
  - name: rumeur
    rules:
      - alert: RumeurPeerDown
        expr: up{job="rumeur"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is down, or cannot be reached from here'
          action: Look at its log and start it again. The other peers go on meanwhile, and it catches up by itself.
          runbook: docs/guides/troubleshooting.md#a-peer-is-unreachable

      - alert: RumeurPeerNotReady
        expr: rumeur_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} runs, but cannot be read'
          action: Ask it for /readyz?verbose, which says why. Mostly its disk has failed or its store is being put back.
          runbook: docs/guides/troubleshooting.md#the-disk-fails

      - alert: RumeurReadOnly
        expr: rumeur_read_only == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} takes no writes: its disk is full or has failed'
          action: Make room, or look at the disk. It goes on by itself then; meanwhile write to another peer.
          runbook: docs/guides/troubleshooting.md#the-disk-is-full

      - alert: RumeurDiskFilling
        expr: rumeur_disk_available_bytes / rumeur_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is left'
          action: Make room, or give it a larger disk, before it is full and nothing can be written.
          runbook: docs/guides/troubleshooting.md#the-disk-is-full

      - alert: RumeurPeersApart
        expr: max by (job) (rumeur_peers{state="down"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A peer cannot be reached by others, so that writes do not get there, nor from there
          action: getPeers tells which one. Start it, or mend the network; if it is gone for good, or began anew without its data, removePeer <id> --evict.
          runbook: docs/guides/troubleshooting.md#deleted-keys-still-use-space

      - alert: RumeurOutOfSync
        expr: rumeur_in_sync == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not had the same writes as its neighbours for 10 minutes'
          action: status tells who lacks what, and since when.
          runbook: docs/reference/status.md

      - alert: RumeurLagging
        expr: rumeur_replication_delay_seconds{quantile="0.95"} > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Writes of other peers take {{ $value | humanizeDuration }} until they are at {{ $labels.instance }}
          action: Look at the network, at the load of this peer, and whether all clocks are right.
          runbook: docs/guides/troubleshooting.md#writes-fail-with-clock_drift

      - alert: RumeurWritesFail
        expr: rumeur_write_success_ratio < 0.99
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Only {{ $value | humanizePercentage }} of the writes at {{ $labels.instance }} go well
          action: Clients get an error with a code, which says what to do.
          runbook: docs/reference/errors.md

      - alert: RumeurWritesSlow
        expr: rumeur_write_duration_seconds{quantile="0.99"} > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One write in a hundred at {{ $labels.instance }} takes {{ $value | humanizeDuration }} or more
          action: Mostly the disk is slow to flush. Look at its load, or at what durability is needed.
          runbook: docs/guides/cluster.md#choose-the-durability

      - alert: RumeurDiverged
        expr: increase(rumeur_divergences_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} and a neighbour had the same writes and other data'
          action: They repair that by themselves. It should never happen, so please report it with both logs.
          runbook: docs/guides/troubleshooting.md#peers-return-different-values

      - alert: RumeurNoLeader
        expr: rumeur_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows of no leader of the bucket {{ $labels.bucket }}'
          action: Writes and locks fail there. Run `rumeur <config> voters <bucket>`, which names the missing voters and the command that helps.
          runbook: docs/guides/troubleshooting.md#a-bucket-has-no-leader

      - alert: RumeurVoterMissing
        expr: rumeur_voters_missing > 0 and rumeur_voter_failure_tolerance > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} sees {{ $value }} voters of the bucket {{ $labels.bucket }} that cannot vote'
          action: Run `rumeur <config> voters <bucket>`, which names the missing voters and the command that helps.
          runbook: docs/guides/replace-peer.md#replace-a-voter

      - alert: RumeurNoVoterToSpare
        expr: rumeur_voters_missing > 0 and rumeur_voter_failure_tolerance == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: One more voter failure stops writes to the bucket {{ $labels.bucket }}
          action: Do not restart another voter. Run `rumeur <config> voters <bucket>`, which names the command that helps.
          runbook: docs/guides/replace-peer.md#replace-a-voter

      - alert: RumeurNotWritable
        expr: rumeur_writable == 0 unless rumeur_has_leader == 0 unless on (job, instance) (rumeur_read_only == 1 or rumeur_memory_state >= 2)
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
