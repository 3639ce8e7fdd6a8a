//! Test program for the unmodified etcd-client, against any endpoints: compat host:port,…

use etcd_client::*;
use std::io::BufRead;
use std::time::Duration;
use tokio::time::{sleep, timeout};

type CheckResult = std::result::Result<String, Box<dyn std::error::Error + Send + Sync>>;

fn emit(fields: &[&str]) {
    let normalized: Vec<String> = fields
        .iter()
        .map(|field| field.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect();
    println!("{}", normalized.join("\t"));
}

async fn check(name: &str, run: impl std::future::Future<Output = CheckResult>) {
    match timeout(Duration::from_secs(45), run).await {
        Ok(Ok(observed)) => emit(&["passed", name, &observed]),
        Ok(Err(error)) => emit(&["failed", name, &error.to_string()]),
        Err(_) => emit(&["failed", name, "timed out after 45 s"]),
    }
}

fn request_action(action: &str) {
    emit(&["ask", action]);
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).expect("an acknowledgement");
}

#[tokio::main]
async fn main() {
    let endpoints: Vec<String> = std::env::args().nth(1).expect("endpoints").split(',').map(String::from).collect();
    let options = ConnectOptions::new().with_keep_alive(Duration::from_secs(5), Duration::from_secs(3));
    let client = Client::connect(&endpoints, Some(options)).await.expect("a connection");
    check("keys and txn", keys(client.clone())).await;
    check("leases", leases(client.clone())).await;
    check("watch", watch(client.clone())).await;
    check("lock and election", locks(client.clone())).await;
    check("members and status", maintenance(client.clone())).await;
    check("streamed lists", streamed(client.clone())).await;
    leader_failover(client, &endpoints).await;
}

async fn keys(mut client: Client) -> CheckResult {
    for name in ["a", "b", "c"] {
        client.put(format!("keys/{name}"), name, None).await?;
    }
    let page = client.get("keys/", Some(GetOptions::new().with_prefix().with_limit(2))).await?;
    let txn = Txn::new()
        .when([Compare::value("keys/a", CompareOp::Equal, "a")])
        .and_then([TxnOp::put("keys/d", "d", None)])
        .or_else([TxnOp::delete("keys/a", None)]);
    let response = client.txn(txn).await?;
    let deleted = client.delete("keys/", Some(DeleteOptions::new().with_prefix())).await?;
    Ok(format!(
        "{} of {}, more {}, txn {}, deleted {}",
        page.kvs().len(),
        page.count(),
        page.more(),
        response.succeeded(),
        deleted.deleted()
    ))
}

async fn leases(mut client: Client) -> CheckResult {
    let id = client.lease_grant(60, None).await?.id();
    client.put("leased", "x", Some(PutOptions::new().with_lease(id))).await?;
    let (mut keeper, mut responses) = client.lease_keep_alive(id).await?;
    keeper.keep_alive().await?;
    let renewed = responses.message().await?.map(|response| response.ttl());
    let info = client.lease_time_to_live(id, Some(LeaseTimeToLiveOptions::new().with_keys())).await?;
    client.lease_revoke(id).await?;
    let remaining = client.get("leased", None).await?.count();
    Ok(format!("{renewed:?} of {}, {} key, {remaining} after", info.granted_ttl(), info.keys().len()))
}

async fn watch(mut client: Client) -> CheckResult {
    let start = client.put("watched", "0", None).await?.header().map_or(0, |header| header.revision());
    let mut stream = client.watch("watched", Some(WatchOptions::new().with_start_revision(start))).await?;
    client.put("watched", "1", None).await?;
    client.delete("watched", None).await?;
    let mut seen = vec![];
    while seen.len() < 3 {
        let response = stream.message().await?.ok_or("the watch ended")?;
        seen.extend(response.events().iter().map(|event| format!("{:?}", event.event_type())));
    }
    Ok(seen.join(", "))
}

async fn locks(mut client: Client) -> CheckResult {
    let lease = client.lease_grant(60, None).await?.id();
    let held = client.lock("job", Some(LockOptions::new().with_lease(lease))).await?;
    let mut other = client.clone();
    if timeout(Duration::from_millis(500), other.lock("job", None)).await.is_ok() {
        return Err("the lock has two holders".into());
    }
    client.unlock(held.key()).await?;
    let campaign = client.campaign("election", "first", lease).await?;
    let leader = campaign.leader().ok_or("the campaign returned no leader key")?.clone();
    let current = client.leader("election").await?;
    client.resign(Some(ResignOptions::new().with_leader(leader))).await?;
    Ok(current.kv().ok_or("the election has no leader")?.value_str()?.to_string())
}

async fn maintenance(mut client: Client) -> CheckResult {
    let members = client.member_list().await?.members().len();
    let status = client.status().await?;
    let alarms = client.alarm(AlarmAction::Get, AlarmType::None, None).await?.alarms().len();
    Ok(format!("{members} members, size {}, {alarms} alarms", status.db_size() > 0))
}

async fn streamed(client: Client) -> CheckResult {
    let mut stream = client.kv_client().get_stream("", Some(GetOptions::new().with_prefix())).await?;
    let mut keys = 0;
    while let Some(response) = stream.message().await? {
        keys += response.kvs().len();
    }
    Ok(format!("{}", keys > 0))
}

/// A leased key must survive a leader failure. This client keeps calling the killed member, so the checks use new clients.
async fn leader_failover(mut client: Client, endpoints: &[String]) {
    let lease = client.lease_grant(60, None).await.expect("a lease").id();
    let leased = Some(PutOptions::new().with_lease(lease));
    client.put("failover", "x", leased).await.expect("a put");
    request_action("kill the leader");
    check("leader killed: writes continue", async {
        loop {
            for endpoint in endpoints {
                if let Ok(mut new_client) = Client::connect([endpoint], None).await {
                    let put = timeout(Duration::from_secs(10), new_client.put("after", "x", None)).await;
                    if matches!(put, Ok(Ok(_))) {
                        return Ok(String::new());
                    }
                }
            }
            sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    request_action("restart the killed member");
    check("leader killed: the leased key exists", async {
        let mut new_client = Client::connect(endpoints, None).await?;
        Ok(format!("{} key", new_client.get("failover", None).await?.count()))
    })
    .await;
}
