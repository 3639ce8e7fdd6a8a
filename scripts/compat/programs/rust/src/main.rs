//! Test program for the unmodified etcd-client, against any endpoints: compat host:port,…

use etcd_client::*;
use std::io::BufRead;
use std::time::Duration;
use tokio::time::{sleep, timeout};

type Saw = std::result::Result<String, Box<dyn std::error::Error + Send + Sync>>;

fn emit(fields: &[&str]) {
    let plain: Vec<String> = fields
        .iter()
        .map(|field| field.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect();
    println!("{}", plain.join("\t"));
}

async fn check(name: &str, run: impl std::future::Future<Output = Saw>) {
    match timeout(Duration::from_secs(45), run).await {
        Ok(Ok(saw)) => emit(&["passed", name, &saw]),
        Ok(Err(error)) => emit(&["failed", name, &error.to_string()]),
        Err(_) => emit(&["failed", name, "timed out after 45 s"]),
    }
}

fn request_action(what: &str) {
    emit(&["ask", what]);
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).expect("an answer");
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
    leader_dies(client, &endpoints).await;
}

async fn keys(mut client: Client) -> Saw {
    for name in ["a", "b", "c"] {
        client.put(format!("keys/{name}"), name, None).await?;
    }
    let page = client.get("keys/", Some(GetOptions::new().with_prefix().with_limit(2))).await?;
    let txn = Txn::new()
        .when([Compare::value("keys/a", CompareOp::Equal, "a")])
        .and_then([TxnOp::put("keys/d", "d", None)])
        .or_else([TxnOp::delete("keys/a", None)]);
    let answer = client.txn(txn).await?;
    let deleted = client.delete("keys/", Some(DeleteOptions::new().with_prefix())).await?;
    Ok(format!(
        "{} of {}, more {}, txn {}, deleted {}",
        page.kvs().len(),
        page.count(),
        page.more(),
        answer.succeeded(),
        deleted.deleted()
    ))
}

async fn leases(mut client: Client) -> Saw {
    let id = client.lease_grant(60, None).await?.id();
    client.put("leased", "x", Some(PutOptions::new().with_lease(id))).await?;
    let (mut keeper, mut answers) = client.lease_keep_alive(id).await?;
    keeper.keep_alive().await?;
    let renewed = answers.message().await?.map(|answer| answer.ttl());
    let asked = client.lease_time_to_live(id, Some(LeaseTimeToLiveOptions::new().with_keys())).await?;
    client.lease_revoke(id).await?;
    let left = client.get("leased", None).await?.count();
    Ok(format!("{renewed:?} of {}, {} key, {left} after", asked.granted_ttl(), asked.keys().len()))
}

async fn watch(mut client: Client) -> Saw {
    let start = client.put("watched", "0", None).await?.header().map_or(0, |header| header.revision());
    let mut stream = client.watch("watched", Some(WatchOptions::new().with_start_revision(start))).await?;
    client.put("watched", "1", None).await?;
    client.delete("watched", None).await?;
    let mut seen = vec![];
    while seen.len() < 3 {
        let answer = stream.message().await?.ok_or("the watch ended")?;
        seen.extend(answer.events().iter().map(|event| format!("{:?}", event.event_type())));
    }
    Ok(seen.join(", "))
}

async fn locks(mut client: Client) -> Saw {
    let lease = client.lease_grant(60, None).await?.id();
    let held = client.lock("door", Some(LockOptions::new().with_lease(lease))).await?;
    let mut other = client.clone();
    if timeout(Duration::from_millis(500), other.lock("door", None)).await.is_ok() {
        return Err("the lock has two holders".into());
    }
    client.unlock(held.key()).await?;
    let won = client.campaign("chair", "one", lease).await?;
    let leader = won.leader().ok_or("nobody won")?.clone();
    let seen = client.leader("chair").await?;
    client.resign(Some(ResignOptions::new().with_leader(leader))).await?;
    Ok(seen.kv().ok_or("nobody leads")?.value_str()?.to_string())
}

async fn maintenance(mut client: Client) -> Saw {
    let members = client.member_list().await?.members().len();
    let status = client.status().await?;
    let alarms = client.alarm(AlarmAction::Get, AlarmType::None, None).await?.alarms().len();
    Ok(format!("{members} members, size {}, {alarms} alarms", status.db_size() > 0))
}

async fn streamed(client: Client) -> Saw {
    let mut stream = client.kv_client().get_stream("", Some(GetOptions::new().with_prefix())).await?;
    let mut keys = 0;
    while let Some(answer) = stream.message().await? {
        keys += answer.kvs().len();
    }
    Ok(format!("{}", keys > 0))
}

/// A leased key must survive the leader's death. This client keeps calling a dead member, so new clients check them.
async fn leader_dies(mut client: Client, endpoints: &[String]) {
    let lease = client.lease_grant(60, None).await.expect("a lease").id();
    let leased = Some(PutOptions::new().with_lease(lease));
    client.put("through", "x", leased).await.expect("a put");
    request_action("kill the leader");
    check("leader killed: writes continue", async {
        loop {
            for endpoint in endpoints {
                if let Ok(mut one) = Client::connect([endpoint], None).await {
                    let put = timeout(Duration::from_secs(10), one.put("after", "x", None)).await;
                    if matches!(put, Ok(Ok(_))) {
                        return Ok(String::new());
                    }
                }
            }
            sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    request_action("start it again");
    check("leader killed: the leased key is there", async {
        let mut one = Client::connect(endpoints, None).await?;
        Ok(format!("{} key", one.get("through", None).await?.count()))
    })
    .await;
}
