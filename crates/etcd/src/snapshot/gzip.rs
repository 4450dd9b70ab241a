//! Compresses backups in the format of the program `gzip`.

use super::reader::Reader;
use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::thread;

/// The bytes that one thread compresses at a time. Each block becomes a gzip member, and `gunzip` joins the members.
const BLOCK_BYTES: usize = 2 << 20;
const MAX_THREADS: usize = 4;
/// The lowest level of this library whose files are as small as those of `gzip -1`.
const LEVEL: Compression = Compression::new(2);

/// Compresses a file on several cores.
///
/// # Errors
/// A file cannot be read or written.
pub fn compress(mut from: Reader, to: &Path) -> io::Result<()> {
    let threads = thread::available_parallelism().map_or(1, usize::from).min(MAX_THREADS);
    let batch_bytes = threads * BLOCK_BYTES;
    let mut output = File::create(to)?;
    let mut batch = Vec::with_capacity(batch_bytes);
    while from.by_ref().take(batch_bytes as u64).read_to_end(&mut batch)? > 0 {
        compress_batch(&batch, &mut output)?;
        batch.clear();
    }
    Ok(())
}

/// Compresses each block of `batch` on a thread of its own, and writes the results in their order.
fn compress_batch(batch: &[u8], output: &mut File) -> io::Result<()> {
    thread::scope(|scope| {
        let workers: Vec<_> = batch.chunks(BLOCK_BYTES).map(|block| scope.spawn(|| compress_block(block))).collect();
        for worker in workers {
            let compressed = worker.join().map_err(|_| io::Error::other("the compression has crashed"))??;
            output.write_all(&compressed)?;
        }
        Ok(())
    })
}

fn compress_block(block: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    encoder.write_all(block)?;
    encoder.finish()
}

/// Estimates the size of the compressed file, as a share of the plain one, from samples of all its parts.
///
/// # Errors
/// The file cannot be read.
pub fn estimate_ratio(mut file: Reader) -> io::Result<f64> {
    const SAMPLES: u64 = 32;
    const SAMPLE_BYTES: u64 = 64 << 10;
    let distance = (file.size()? / SAMPLES).max(SAMPLE_BYTES);
    let mut samples = Vec::new();
    for number in 0..SAMPLES {
        file.seek(SeekFrom::Start(number * distance))?;
        file.by_ref().take(SAMPLE_BYTES).read_to_end(&mut samples)?;
    }
    Ok(compress_block(&samples)?.len() as f64 / samples.len().max(1) as f64)
}

/// Returns a reader of the plain bytes in a gzip stream.
pub fn decoder(compressed: impl Read) -> impl Read {
    MultiGzDecoder::new(BufReader::with_capacity(BLOCK_BYTES, compressed))
}

/// Decompresses a file, and checks gzip's checksums.
///
/// # Errors
/// An error without a code of the system means that the file is damaged. `FileTooLarge` means more than `max_bytes` of output.
pub fn decompress(from: Reader, to: &Path, max_bytes: u64) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(BLOCK_BYTES, File::create(to)?);
    let written = io::copy(&mut decoder(from).take(max_bytes.saturating_add(1)), &mut output)?;
    if written > max_bytes {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    output.flush()
}
