# Prometheus alert rules for a scrape job named leasehold. README.md has the remedies.
groups:
  - name: leasehold
    rules:
      - alert: LeaseholdMemberDown
        expr: |
          up{job="leasehold"} == 0
          or max by (job) (count by (job, instance) (etcd_network_known_peers{job="leasehold"}))
          > count by (job) (up{job="leasehold"})
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ or $labels.instance "A member" }} cannot be scraped. Start it before another member fails.'
          runbook_url: cluster/monitoring/README.md#leaseholdmemberdown
      - alert: LeaseholdNoLeader
        expr: |
          max by (job) (etcd_server_has_leader{job="leasehold"}) == 0
          or sum by (job) (up{job="leasehold"}) <= count by (job) (up{job="leasehold"}) / 2
          or absent(up{job="leasehold"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster has no leader or no majority, so writes and renewals fail. Start the members that are down."
          runbook_url: cluster/monitoring/README.md#leaseholdnoleader
      - alert: LeaseholdMemberWithoutLeader
        expr: |
          etcd_server_has_leader{job="leasehold"} == 0
          and on (job) etcd_server_has_leader{job="leasehold"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no leader, but other members do. Check its connections to them."
          runbook_url: cluster/monitoring/README.md#leaseholdmemberwithoutleader
      - alert: LeaseholdPeerLinkDegraded
        expr: avg_over_time(leasehold_member_problem{job="leasehold",problem=~"one_way_link|slow_link|unreachable"}[5m]) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.problem }} for member {{ $labels.member }}. Check the network between them."
          runbook_url: cluster/monitoring/README.md#leaseholdpeerlinkdegraded
      - alert: LeaseholdLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job="leasehold"}[15m])) > 4
        labels:
          severity: warning
        annotations:
          summary: "The leader changes repeatedly. Check the members for pauses, slow disks and network faults."
          runbook_url: cluster/monitoring/README.md#leaseholdleaderchanges
      - alert: LeaseholdNoSpaceAlarm
        expr: max by (job, server_id) (etcd_debugging_server_alarms{job="leasehold",alarm_type="NOSPACE"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.server_id }} ran out of space, so puts and grants fail. Delete keys or free space."
          runbook_url: cluster/monitoring/README.md#leaseholdnospacealarm
      - alert: LeaseholdMemberLacksSpace
        expr: max by (job, member, problem) (leasehold_member_problem{job="leasehold",problem=~"full_disk|low_memory"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.member }} has the problem {{ $labels.problem }}. Free space before another member fails."
          runbook_url: cluster/monitoring/README.md#leaseholdmemberlacksspace
      - alert: LeaseholdCorruptAlarm
        expr: max by (job, server_id) (etcd_debugging_server_alarms{job="leasehold",alarm_type="CORRUPT"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "The state of member {{ $labels.server_id }} diverged. Writes fail and no lease expires until the alarm is disarmed."
          runbook_url: cluster/monitoring/README.md#leaseholdcorruptalarm
      - alert: LeaseholdLeasesEndLate
        expr: histogram_quantile(0.99, sum by (le) (rate(lease_expiry_lag_seconds_bucket{job="leasehold"}[5m]))) > 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Leases expire {{ $value | humanizeDuration }} late. Check the CPU and disk of the leader."
          runbook_url: cluster/monitoring/README.md#leaseholdleasesendlate
      - alert: LeaseholdLeasesFrozen
        expr: max by (job) (lease_expiry_frozen_seconds{job="leasehold"}) > 1800
        labels:
          severity: warning
        annotations:
          summary: "Lease expiry has been frozen for over 30 minutes. End the freeze with leasectl lease thaw."
          runbook_url: cluster/monitoring/README.md#leaseholdleasesfrozen
      - alert: LeaseholdStandsStill
        expr: increase(lease_clock_stalled_seconds{job="leasehold"}[10m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} was paused for {{ $value | humanizeDuration }} in 10 minutes. Check CPU limits and swapping."
          runbook_url: cluster/monitoring/README.md#leaseholdstandsstill
      - alert: LeaseholdSlowDisk
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="leasehold"}[5m])) > 0.5
          or histogram_quantile(0.5, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="leasehold"}[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Disk syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }}. Move its data to a faster disk."
          runbook_url: cluster/monitoring/README.md#leaseholdslowdisk
      - alert: LeaseholdHungDisk
        expr: max by (job, instance) (leasehold_disk_write_pending_seconds{job="leasehold"}) > 5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A disk write on {{ $labels.instance }} has been pending for {{ $value | humanizeDuration }}. Check its storage."
          runbook_url: cluster/monitoring/README.md#leaseholdhungdisk
      - alert: LeaseholdDiskDamaged
        expr: leasehold_disk_damaged{job="leasehold"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has not repaired its damaged data directory. Do not restart it; save a snapshot."
          runbook_url: cluster/monitoring/README.md#leaseholddiskdamaged
      - alert: LeaseholdDiskRepaired
        expr: increase(leasehold_disk_repairs_total{job="leasehold"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} repaired damage in its data directory. Check its disk."
          runbook_url: cluster/monitoring/README.md#leaseholddiskrepaired
      - alert: LeaseholdScrubOverdue
        expr: |
          time() - leasehold_disk_scrub_last_completed_timestamp_seconds{job="leasehold"}
          > 2 * (leasehold_disk_scrub_interval_seconds{job="leasehold"} > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not verified its stored data for {{ $value | humanizeDuration }}. Check its log."
          runbook_url: cluster/monitoring/README.md#leaseholdscruboverdue
      - alert: LeaseholdQuotaSoonFull
        expr: |
          space_quota_full_in_seconds{job="leasehold"} < 86400
          or (leasehold_quota_used_bytes{job="leasehold"} or etcd_mvcc_db_total_size_in_bytes{job="leasehold"})
          > 0.8 * (etcd_server_quota_backend_bytes{job="leasehold"} > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is approaching its storage quota. Delete keys or raise the quota."
          runbook_url: cluster/monitoring/README.md#leaseholdquotasoonfull
      - alert: LeaseholdHeapSoonFull
        expr: space_heap_used_bytes{job="leasehold"} > 0.8 * space_heap_limit_bytes{job="leasehold"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The JavaScript heap of {{ $labels.instance }} is over 80 % full. Reduce the client load or raise the limit."
          runbook_url: cluster/monitoring/README.md#leaseholdheapsoonfull
      - alert: LeaseholdOpenFiles
        expr: os_fd_used{job="leasehold"} > 0.7 * os_fd_limit{job="leasehold"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses over 70 % of its file descriptors, and will soon refuse connections."
          runbook_url: cluster/monitoring/README.md#leaseholdopenfiles
      - alert: LeaseholdClientsTurnedAway
        expr: increase(client_connections_refused_total{job="leasehold"}[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses client connections because it has reached a connection limit."
          runbook_url: cluster/monitoring/README.md#leaseholdclientsturnedaway
      - alert: LeaseholdCertificateEnds
        expr: tls_certificate_end_timestamp_seconds{job="leasehold"} - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "The certificate in --{{ $labels.flag }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. Renew it."
          runbook_url: cluster/monitoring/README.md#leaseholdcertificateends
      # A majority of the members must agree, so one that is cut off or has a wrong clock is ignored.
      - alert: LeaseholdJobOverdue
        expr: >-
          count by (job, team, name) (leasehold_job_problems{job="leasehold",status="overdue"})
          > on (job) group_left count by (job) (leasehold_jobs{job="leasehold",status="ok"}) / 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.name }}The job {{ . }}{{ else }}A job{{ end }}{{ with $labels.team }} of the team {{ . }}{{ end }} has not started. Run leasectl jobs, and check that an instance of it is up."
          runbook_url: cluster/monitoring/README.md#leaseholdjoboverdue
      - alert: LeaseholdJobFailed
        expr: >-
          count by (job, team, name, status) (leasehold_job_problems{job="leasehold",status=~"failed|missed"})
          > on (job) group_left count by (job) (leasehold_jobs{job="leasehold",status="ok"}) / 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.name }}The job {{ . }}{{ else }}A job{{ end }}{{ with $labels.team }} of the team {{ . }}{{ end }} has the status {{ $labels.status }}. Run leasectl jobs."
          runbook_url: cluster/monitoring/README.md#leaseholdjobfailed
      - alert: LeaseholdPartitionProblem
        expr: >-
          count by (job, team, name, status) (leasehold_partition_problems{job="leasehold"})
          > on (job) group_left count by (job) (leasehold_jobs{job="leasehold",status="ok"}) / 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.name }}The group {{ . }}{{ else }}A group{{ end }}{{ with $labels.team }} of the team {{ . }}{{ end }} has {{ $labels.status }} {{ if eq $labels.status "avoided" }}instances{{ else }}partitions{{ end }}. Run leasectl partitions.'
          runbook_url: cluster/monitoring/README.md#leaseholdpartitionproblem
      # An election is left out, because its candidates are meant to wait.
      - alert: LeaseholdLockHeldLong
        expr: quantile by (job, kind) (0.5, leasehold_contended_lock_held_seconds{job="leasehold",kind!="election"}) > 600
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.kind }} with waiters has been held for {{ $value | humanizeDuration }}. Run leasectl locks --held-over=10m."
          runbook_url: cluster/monitoring/README.md#leaseholdlockheldlong
